// MQTT: a connection, its session, and retained messages.
import assert from 'node:assert/strict';
import { api, checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, dialog, confirm, heading } = await open();
const main = page.locator('main');
const clientID = '<b>sensor';
const button = (within, name) => within.getByRole('button', { name, exact: true });

await login(page);
await run(page, {
  async 'a connection leads to its session, which is deleted'() {
    await go(page, '#/connections?protocol=mqtt');
    await main.getByRole('cell', { name: 'MQTT 3.1.1' }).waitFor();
    await main.getByRole('link', { name: clientID, exact: true }).click();
    await main.getByRole('link', { name: 'View its session' }).click();
    await heading('MQTT sessions').waitFor();
    await button(main, `Details of ${clientID}`).waitFor();
    await main.getByRole('columnheader', { name: 'Unacked' }).waitFor();
    await main.getByRole('columnheader', { name: 'Ready' }).waitFor();
    await until('its backlog is known', async () => (await api('GET', 'trine/v1/mqtt/sessions')).items[0].ready === 0);
    await checkView(page, 'mqtt sessions');
    await button(main, `Details of ${clientID}`).click();
    await dialog.getByRole('cell', { name: 'console/commands/+' }).waitFor();
    await page.keyboard.press('Escape');
    await button(main, `Delete session ${clientID}`).click();
    await confirm('Delete session');
    await main.getByText('No results for').waitFor();
    assert.equal((await api('GET', 'trine/v1/mqtt/sessions')).total_count, 0);
  },

  async 'retained messages are filtered, viewed and deleted'() {
    await checkPage(page, '#/retained');
    await main.getByRole('cell', { name: '(binary data, 2 B)' }).waitFor();
    await main.getByRole('searchbox').fill('console/#/x');
    await main.getByText('is not a topic filter').waitFor();
    await main.getByRole('searchbox').fill('+/status');
    await button(main, 'View message of console/status').click();
    await dialog.getByText('<i>online</i>').waitFor();
    await page.keyboard.press('Escape');
    await button(main, 'Delete message of console/status').click();
    await confirm('Delete message');
    await main.getByText('No results for').waitFor();
    assert.deepEqual((await api('GET', 'trine/v1/mqtt/retained')).items.map(m => m.topic), ['console/binary']);
  },
});
