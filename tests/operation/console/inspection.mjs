// Messages, backlogs, clients and the search show what the broker has. inspection_test.go prepares the objects.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, checkView, go, login, open, run, until } from './browser.mjs';

const { page, dialog, confirm, heading, dialogRemoved } = await open();
const button = name => page.getByRole('button', { name, exact: true });
const column = n => page.locator(`tbody tr td:nth-child(${n})`).allInnerTexts();
const names = () => page.locator('tbody td:first-child a').allInnerTexts();

async function more(name) {
  await page.locator('main').getByText('More', { exact: true }).click();
  await page.getByRole('button', { name }).click();
}

await login(page);
await run(page, {
  async 'a message is shown and copied as it was sent'() {
    await go(page, '#/topics/inspect.records?view=messages');
    await page.getByRole('button', { name: '1.50' }).click();
    const body = () => page.locator('.message pre').textContent();
    assert.equal(await body(), '{"a":  1.50}');
    assert.deepEqual(await page.locator('.message dl').first().locator('dt, dd').allInnerTexts(), ['trace', 'a  1', 'trace', 'b2']);
    await button('Copy').click();
    await page.getByLabel('Body contains').press('Control+v');
    assert.equal(await page.getByLabel('Body contains').inputValue(), '{"a":  1.50}');
    await button('Formatted').click();
    assert.equal(await body(), '{\n  "a": 1.50\n}');
    await button('Hex').click();
    assert.match(await body(), /^000000 {2}7b 22 61 22 3a 20 20 31/);
    await checkView(page, 'message');
  },

  async 'a tombstone differs from an empty value, and a large body is downloaded whole'() {
    await button('(empty)').waitFor();
    await button('(tombstone)').click();
    await page.getByText('This record is a tombstone').waitFor();
    await page.getByRole('button', { name: 'binary data' }).click();
    await page.getByText('Only the first 64 KiB of 98 KiB are shown').waitFor();
    const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download' }).click()]);
    assert.ok(fs.readFileSync(await download.path()).equals(Uint8Array.from({ length: 100_000 }, (_, i) => i % 251)), 'the download differs');
    await assert.rejects(api('GET', 'trine/v1/messages/body?protocol=kafka&name=inspect.records&offset=4'), /404/);
  },

  async 'headers are published in the syntax of the search'() {
    await go(page, '#/topics/inspect.records?view=messages&header=link%3Dhttp%3A%2F%2Fa');
    await button('Publish').click();
    await dialog.getByLabel('Body').fill('linked');
    await dialog.getByLabel('Headers').fill('link=http://a\nlink=b');
    await dialog.getByRole('button', { name: 'Publish' }).click();
    await button('linked').waitFor();
    const { items } = await api('GET', 'trine/v1/messages?protocol=kafka&name=inspect.records&from=4');
    assert.deepEqual(items[0].headers, { link: ['http://a', 'b'] });
  },

  async 'a retention is not rounded'() {
    await go(page, '#/topics/inspect.records');
    await page.locator('.pairs').getByText('60 h', { exact: true }).waitFor();
  },

  async 'queues, streams and topics are filtered and sorted by their backlog'() {
    const expected = { 'inspect.dead': 6, 'inspect.records': 5, 'inspect.shared': 5, 'inspect.lagging': 3, 'inspect.stream': 2 };
    await until('the backlogs', async () => {
      const { items } = await api('GET', 'trine/v1/objects?name=inspect.&shared=true');
      return Object.entries(expected).every(([name, backlog]) => items.find(o => o.name === name)?.backlog === backlog);
    });
    await go(page, '#/queues?name=inspect.+backlog%3E1');
    assert.deepEqual(await names(), Object.keys(expected));
    assert.deepEqual(await column(3), Object.values(expected).map(String));
    await go(page, '#/queues?name=inspect.+ready%3E1+consumers:0');
    assert.deepEqual(await names(), Object.keys(expected).filter(name => name !== 'inspect.lagging'));
  },

  async 'a filter that cannot be parsed says why'() {
    for (const [filter, why] of [['redy>0', 'unknown field "redy"'], ['ready>1k', '"1k" is not a number'], ['ready > 0', 'without spaces'],
      ['state:dwon', 'unknown state "dwon"'], ['consumers=0', 'unknown operator "="']]) {
      await go(page, '#/queues?name=' + encodeURIComponent(filter));
      await page.getByRole('alert').getByText(why).waitFor();
    }
  },

  async 'dead letters return to their queues, and the Messages tab shows that at once'() {
    await go(page, '#/queues/%2F/inspect.dead?view=messages');
    await page.getByText('Found 6 messages').waitFor();
    await more('Return dead letters…');
    await confirm('Return dead letters');
    await dialog.getByText('Returned 3 messages.').waitFor();
    await dialog.getByText('Skipped 1 message: queue "inspect.dead.full" is full.').waitFor();
    await dialog.getByRole('button', { name: 'Close' }).click();
    await dialogRemoved();
    await page.getByText('Found 3 messages').waitFor();
  },

  async 'a client names its topic, its group and its backlog'() {
    await go(page, '#/connections?name=inspect-reader');
    await page.getByRole('link', { name: 'inspect-reader' }).click();
    await page.getByRole('row', { name: 'inspect.lagging inspect.group 0 3' }).waitFor();
    await checkView(page, 'client');
  },

  async 'an MQTT client holds all its messages, and closing it warns that they are deleted'() {
    await until('30 unacknowledged messages', async () => (await api('GET', 'trine/v1/clients?name=inspect-device')).items[0]?.unacked === 30);
    await go(page, '#/connections?name=inspect-device');
    await page.getByRole('link', { name: 'inspect-device' }).click();
    const queue = await page.getByRole('row', { name: /inspect-device.* 30 0$/ }).getByRole('link').innerText();
    await button('Close…').click();
    await dialog.getByText('Deletes 30 messages.').waitFor();
    await confirm('Close connection');
    await page.getByText('Closed 1 connection from inspect-device.').waitFor();
    await until('the deletion', () => api('GET', 'queues/%2F/' + queue).then(() => false, e => /404/.test(e.message)));
  },

  async 'Back restores the select of a filter'() {
    await go(page, '#/connections');
    await page.getByLabel('Protocol').selectOption('mqtt');
    await page.locator('main[data-address$=mqtt][aria-busy=false]').waitFor();
    await page.goBack();
    await page.locator('main[data-address="#/connections"]').waitFor();
    assert.equal(await page.getByLabel('Protocol').inputValue(), '');
  },

  async 'the search finds every kind of object'() {
    await api('PUT', 'vhosts/findme-host');
    await api('PUT', 'users/findme-user', { password: 'secret', tags: '' });
    await api('PUT', 'exchanges/%2F/findme-exchange', { type: 'direct' });
    await api('PUT', 'policies/%2F/findme-policy', { pattern: '^findme$', definition: { 'max-length': 1 } });
    for (const name of ['findme-host', 'findme-user', 'findme-exchange', 'findme-policy', 'inspect.shared']) {
      await page.keyboard.press('Escape');
      await page.getByRole('button', { name: 'Search' }).click();
      await page.keyboard.type(name);
      await page.keyboard.press('Enter');
      await heading(name).waitFor();
    }
    await api('DELETE', 'vhosts/findme-host');
  },

  async 'on a phone, the navigation is small, and the last columns are on the screen'() {
    await page.setViewportSize({ width: 390, height: 844 });
    for (const address of ['#/audit', '#/connections']) {
      await go(page, address);
      const { top, hidden } = await page.locator('main > .scroll').evaluate(e => ({
        top: document.querySelector('.tabs').getBoundingClientRect().bottom, hidden: e.scrollWidth - e.clientWidth }));
      assert.equal(hidden, 0, `${address} hides columns`);
      assert.ok(top < 844 / 3, `the navigation of ${address} ends at ${top} pixels`);
    }
  },
});
