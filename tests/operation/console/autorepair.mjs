// Stories about automatic repair. autorepair_test.go kills node 4, which has a quorum queue and a classic queue.
import { api, checkView, go, login, open, run } from './browser.mjs';

const { page } = await open();
await login(page);

await run(page, {
  async 'the overview and the list of nodes show when a repair begins, and what it cannot replace'() {
    await go(page, '#/');
    await page.getByText(/Automatic repair of \d+ replicas? on node 4 begins in \d+ min unless the node returns/).waitFor();
    await page.getByText('Cannot repair queue "mails": there is no other replica to copy from.').waitFor();
    await checkView(page, 'pending repair');
    await go(page, '#/nodes');
    await page.getByRole('heading', { name: 'Nodes', exact: true }).waitFor();
    await page.getByText(/Automatic repair of \d+ replicas? on node 4 begins/).waitFor();
    await page.getByRole('row', { name: /Node\s4/ }).filter({ hasNotText: /\d+ replicas?/ }).waitFor();
    await api('PUT', 'trine/v1/cluster/repair-after', { after_ms: 0 });
    await page.getByText(/Automatic repair is off, so \d+ replicas? on node 4 will not be replaced/).waitFor();
  },

  async 'the overview shows a recent loss, and how to stop waiting for a node'() {
    const command = 'trine stream elect kafka/clicks/0 --node 2';
    const json = { ...await api('GET', 'trine/v1/overview'), recent_loss: 'topic "views" lost acknowledged messages',
      waiting: [{ stream: 'kafka/clicks/0', label: 'topic "clicks" partition 0', waits_for: [4], node: 2, command }], waiting_count: 7 };
    await page.route('**/v1/overview*', route => route.fulfill({ json }));
    await go(page, '#/');
    for (const text of ['"clicks" partition 0 is waiting for node 4', command, 'lists all 7', json.recent_loss]) await page.getByText(text).waitFor();
    await checkView(page, 'waiting partition');
  },

  async 'the overview counts zero clients, and omits a repair that has nothing to do'() {
    const json = { ...await api('GET', 'trine/v1/overview'), missing: [], totals: { amqp: { objects: 2 } },
      repairs: [{ state: 'blocked', text: 'minor repair', minor: true }, { state: 'blocked', text: 'real repair' }] };
    await page.route('**/v1/overview*', route => route.fulfill({ json }));
    await page.reload();
    await page.getByText('Real repair.').waitFor();
    await page.getByText('Minor repair.').waitFor({ state: 'detached' });
    await page.getByText(/^\s*Clients\s*0/).waitFor();
  },
});
