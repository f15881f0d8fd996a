// Stories about the charts. history_test.go creates a queue with 40 messages, and a group with a lag of 7.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { promisify } from 'node:util';
import { api, checkView, cluster, go, login, open, run, until } from './browser.mjs';

const { page } = await open();
await login(page);

const nodes = [1, 2, 3];
const queue = '#/queues/%2F/charted';
const plot = name => page.getByRole('slider', { name: `${name} over time` });
const readout = name => plot(name).getAttribute('aria-valuetext');
const expectReadout = (name, pattern) => until(`${name} shows ${pattern}`, async () => pattern.test(await readout(name)));
const history = query => api('GET', `trine/v1/history?${query}`).then(h => h.points, () => []);
const start = node => promisify(execFile)(process.env.CONSOLE_TRINE, ['dev', 'start', node, '--data', process.env.CONSOLE_DATA]);
const subjects = ['of=object&protocol=amqp&name=charted', 'of=group&protocol=kafka&name=readers',
  'of=exchange&name=amq.fanout', 'of=node&node=2', 'of=cluster'];

await run(page, {
  async 'queues, groups, exchanges, nodes and the cluster have charts with axes'() {
    await go(page, queue);
    await expectReadout('Ready messages', /messages 40$/);
    assert.deepEqual(await plot('Ready messages').locator('text.value').allTextContents(), ['0', '10', '20', '30', '40']);
    assert.match((await plot('Ready messages').locator('text.time').allTextContents()).join(' '), /^(\d\d:\d\d ?){4,5}$/);
    await go(page, '#/groups/readers');
    await expectReadout('Consumer lag', /messages 7$/);
    await checkView(page, 'group chart');
    await go(page, '#/exchanges/%2F/amq.fanout');
    await plot('Message rates').waitFor();
    await go(page, '#/nodes/2');
    await expectReadout('Memory', /used [\d.,]+ MiB$/);
    await expectReadout('Disk space', /free [\d.,]+ [MGT]iB$/);
    await checkView(page, 'node charts');
    await go(page, '#/');
    await expectReadout('Ready messages in queues', /messages 40$/);
  },

  async 'a chart without samples says so'() {
    await page.route('**/history?*', route => route.fulfill({ json: { from: 0, to: 5000, step_ms: 5000, points: [], missing: [3] } }));
    await go(page, '#/topics/clicks');
    await page.getByText('No data for this period.').first().waitFor();
    await page.getByText('Node 3 did not report any history').waitFor();
    await checkView(page, 'empty charts');
    await page.unroute('**/history?*');
  },

  async 'the samples survive when all nodes are killed, and the outage is a gap'() {
    const before = await Promise.all(subjects.map(history));
    const taken = Date.now();
    const saved = node => fs.statSync(`${process.env.CONSOLE_DATA}/node-${node}/history`, { throwIfNoEntry: false })?.mtimeMs > taken;
    const allSaved = () => until('all nodes have saved', () => nodes.every(saved));
    await allSaved().catch(allSaved); // one interval is as long as the timeout
    await go(page, '#/users');
    for (const node of nodes) cluster('kill', node);
    await page.waitForTimeout(6000); // longer than one sample
    await Promise.all(nodes.map(start)); // together, because each waits for a majority
    const restarted = Date.now();
    await until('there is a new sample', async () => (await history(subjects[0])).at(-1)?.at > restarted + 5000);
    for (const [i, subject] of subjects.entries()) {
      const old = await history(subject);
      assert.ok(before[i].length, subject);
      assert.deepEqual(old.slice(0, before[i].length), before[i], subject);
    }
    assert.ok(before[2].some(p => p.in > 0 && p.out === p.in), 'the exchange has a rate');
    const since = (await history(subjects[0])).filter(p => p.at > taken);
    assert.deepEqual(since.filter(p => p.in || p.out || p.waiting !== 40), [], 'the restart causes no false peak');

    await login(page);
    await go(page, queue);
    await expectReadout('Ready messages', /messages 40$/);
    assert.ok((await plot('Ready messages').locator('path').getAttribute('d')).match(/M/g).length > 1, 'the line has a gap');
    await checkView(page, 'queue charts');
  },

  async 'values are read with the keyboard and the pointer, and the range is in the address'() {
    await plot('Ready messages').press('Home');
    await expectReadout('Ready messages', /no data/);
    await page.keyboard.press('End');
    await expectReadout('Ready messages', /messages 40$/);
    const latest = Number(await plot('Ready messages').getAttribute('aria-valuenow'));
    await page.keyboard.press('ArrowLeft');
    assert.equal(Number(await plot('Ready messages').getAttribute('aria-valuenow')), latest - 5000);
    await plot('Message rates').hover();
    await expectReadout('Message rates', /no data/);
    await page.getByRole('button', { name: '24 h' }).press('Enter');
    await page.waitForURL(/range=24h/);
    await until('the chart covers a day', async () => await plot('Ready messages').getAttribute('aria-valuemin') < Date.now() - 23 * 3600_000);
    await expectReadout('Ready messages', /messages \d+$/);
  },
});
