// Stories about the message search and the live tail. messages_test.go creates the messages.
import assert from 'node:assert/strict';
import { api, checkView, go, login, open, run, until } from './browser.mjs';

const { page } = await open();
await login(page);

const haystack = '#/topics/haystack?view=messages';
const searchPath = '**/messages/search';
const status = page.locator('.search-status');
const button = name => page.getByRole('main').getByRole('button', { name, exact: true }).first();
const bodies = () => page.locator('.messages .body').allTextContents();
const publish = (name, body) => api('POST', 'trine/v1/messages', { protocol: 'kafka', name, body });

/** Opens an address, waits for its search to complete, and checks how the bodies of the results begin. */
async function expectResults(address, ...prefixes) {
  await go(page, address);
  await status.getByText('Search complete.').waitFor();
  assert.deepEqual((await bodies()).map((body, i) => body.slice(0, prefixes[i]?.length)), prefixes, address);
}

await run(page, {
  async 'one message among a million is found by keyboard, and the address repeats the search'() {
    await go(page, haystack);
    await button('Load more').waitFor();
    await page.getByLabel('Body contains').focus();
    await page.keyboard.type('a-0999996');
    const started = Date.now();
    await page.keyboard.press('Enter');
    await status.getByText('Search complete. Found 1 message.').waitFor();
    const ms = Date.now() - started;
    await status.getByText('Searched 1,000,000 of 1,000,000 offsets.').waitFor();
    await page.getByRole('cell', { name: '0 / 166,666' }).waitFor();
    await page.reload();
    await page.getByRole('button', { name: 'A-0999996' }).click();
    assert.equal(await page.getByLabel('Body contains').inputValue(), 'a-0999996');
    await checkView(page, 'search result');
    return `searched 1,000,000 messages in ${ms} ms`;
  },

  async 'a search shows progress, and can be canceled and continued'() {
    await page.route(searchPath, () => {}); // no response
    await go(page, `${haystack}&key=customer-7&order=newest`);
    await page.getByRole('progressbar', { name: 'Search progress' }).waitFor();
    await checkView(page, 'search running');
    await page.reload(); // on a busy machine, that check can outlast the request's timeout
    await page.getByRole('progressbar', { name: 'Search progress' }).waitFor();
    const aborted = page.waitForEvent('requestfailed', request => request.url().endsWith('/search'));
    await button('Cancel').press('Enter');
    await aborted;
    await status.getByText('Search canceled.').waitFor();
    await page.unroute(searchPath);
    await page.keyboard.press('Enter'); // the same button continues
    await status.getByText('Search complete. Found 1 message.').waitFor();
    assert.match((await bodies())[0], /A-0000007/);
  },

  async 'messages are selected by partition and offset, in both orders and page by page'() {
    await go(page, haystack);
    await page.getByLabel('Order').selectOption('Oldest first');
    await page.locator('main[data-address*="order=oldest"][aria-busy=false]').waitFor();
    await page.getByText('Offset and time').click();
    await page.getByLabel('From offset').fill('100');
    await page.getByLabel('To offset').fill('169');
    await page.getByLabel('Partition').selectOption('2');
    await status.getByText('of 70 offsets').waitFor();
    await button('Load more').click();
    await status.getByText('Search complete. Found 70 messages.').waitFor();
    assert.match((await bodies())[0], /A-0000602/);
    await page.getByLabel('Order').selectOption('Newest first');
    await until('the newest is first', async () => /A-0001016/.test((await bodies())[0]));
    await page.getByLabel('Since').fill('2099-01-01T00:00');
    await button('Search').click();
    await page.getByText('No messages match this search.').waitFor();
    await checkView(page, 'search without results');
    await go(page, `${haystack}&offset=5&to_offset=4`);
    await page.getByText('to_offset must not be less than from_offset').waitFor();
  },

  async 'AMQP properties and RocketMQ tags and keys are searched, and aborted records are not'() {
    const queue = '#/queues/%2F/searched?view=messages';
    await expectResults(`${queue}&header=correlation_id%3Dc1`, 'letter 1');
    await expectResults(`${queue}&header=attempt%3D2`, 'letter 2');
    await expectResults(`${queue}&order=newest&since=2020-01-01`, 'letter 2', 'letter 1', 'letter 0');
    await expectResults(`${queue}&since=2020-01-01`, 'letter 0', 'letter 1', 'letter 2');
    await expectResults(queue, 'letter 2', 'letter 1', 'letter 0');
    await checkView(page, 'search queue');
    const topic = '#/topics/tagged?protocol=rocketmq&view=messages';
    await expectResults(`${topic}&tag=paid`, 'first payment');
    await expectResults(`${topic}&key=k2`, 'first payment');
    await expectResults(`${topic}&text=padding+reason`, 'refund');
    await expectResults('#/topics/tailed?view=messages&text=committed', 'committed: true');
    await expectResults('#/topics/tailed?view=messages&order=newest', 'committed: true');
  },

  async 'the live tail shows new matches, pauses, and keeps a bounded list'() {
    await go(page, '#/topics/tailed?view=messages&text=event');
    await button('Live tail').press('Enter');
    await page.getByText('New messages will appear here.').waitFor();
    await publish('tailed', 'noise');
    await publish('tailed', 'event one');
    await button('event one').waitFor();
    await checkView(page, 'live tail');
    await button('Pause').press('Enter');
    await publish('tailed', 'event two');
    await page.waitForTimeout(2500); // longer than two polls
    assert.deepEqual(await bodies(), ['event one']);
    await button('Resume').press('Enter');
    await button('event two').waitFor();
    assert.deepEqual(await bodies(), ['event two', 'event one']);

    let floodEnd = 0;
    await page.route(searchPath, route => { // every poll finds a flood of new messages
      const request = route.request().postDataJSON();
      floodEnd += 1000;
      return route.continue({ postData: { ...request, after: undefined, to_offset: floodEnd } });
    });
    await go(page, `${haystack}&tail=1`);
    await status.getByText('Showing the latest 500 messages.').waitFor();
    await status.getByText('Skipped').waitFor();
    assert.equal((await bodies()).length, 500);
    await go(page, '#/queues');
    await page.unroute(searchPath);
  },
});
