// A node is drained, and then one and two of three nodes fail.
import assert from 'node:assert/strict';
import { api, checkView, cluster, go, home, login, open, run, until } from './browser.mjs';

const { page, dialog, confirm, heading } = await open();
const button = name => page.getByRole('button', { name, exact: true });
const refresh = () => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
const appears = text => until(text, async () => { await refresh(); return page.getByText(text).count(); });
const object = name => api('GET', `trine/v1/object?protocol=amqp&name=${name}`);

/** Waits until the page lists the steps that trine status prints, one of which must match. */
const showsTheStepsOfStatus = step => until(`the step ${step}`, async () => {
  await refresh();
  const { next } = await api('GET', 'trine/v1/health');
  const shown = await page.locator('section', { hasText: 'Next steps' }).getByRole('listitem').allInnerTexts();
  return next.some(text => step.test(text)) && shown.join('|').toLowerCase() === next.map(text => text + '.').join('|').toLowerCase();
});

await login(page);
await run(page, {
  async 'the empty overview suggests the address of this node'() {
    const { addresses } = (await api('GET', 'trine/v1/nodes')).find(n => n.self);
    await page.route('**/v1/overview', async route => {
      const overview = await (await route.fetch()).json();
      assert.deepEqual(overview.addresses, addresses);
      await route.fulfill({ json: { ...overview, addresses: { kafka: 'broker.example:19092' } } });
    }, { times: 1 });
    await refresh();
    await page.getByText('kcat -P -b broker.example:19092').waitFor();
    await go(page, '#/nodes/unknown');
    await heading('Node unknown').waitFor();
  },

  async 'a drain that cannot move replicas says that its node is safe to stop'() {
    await api('PUT', 'queues/%2F/safe', { durable: true, arguments: { 'x-queue-type': 'quorum' } });
    await go(page, '#/nodes/3');
    await button('Drain').click();
    await dialog.getByText('MQTT clients are disconnected').waitFor();
    await confirm('Drain node 3');
    await appears('It is safe to stop');
    assert.equal((await api('GET', 'trine/v1/nodes')).find(n => n.node === 3).streams_led, 0);
    assert.doesNotMatch(await page.locator('main').innerText(), /amqp\/q|draining\s+for/);
    await button('Cancel drain').click();
    await confirm('Return to service');
    await until('the end of the drain', async () => (await api('GET', 'trine/v1/nodes')).every(n => n.state === 'alive'));
  },

  async 'a selected node fails, and nothing is called available that is down'() {
    for (const [name, change, nodes] of [['lonely', { mode: 'single', copies: 1 }, [3]], ['paired', { mode: 'pair', copies: 2, min_in_sync: 1 }, [3, 1]]]) {
      await api('PUT', `queues/%2F/${name}`, { durable: true });
      await api('PATCH', `trine/v1/streams?name=amqp/q/%252F/${name}`, change);
      await until(`the move of ${name}`, async () => {
        await api('POST', `trine/v1/move?name=amqp/q/%252F/${name}`, { nodes }).catch(() => {}); // refused while it changes
        const { copies } = await object(name);
        return copies.length === nodes.length && copies.every(c => nodes.includes(c.node) && c.state === 'in_sync' && c.leads === (c.node === 3));
      });
    }
    await go(page, '#/durability');
    await page.getByLabel('Node 3').check();
    await page.getByText('would be unavailable until').waitFor();
    cluster('kill', 3);
    await appears('Node 3 (already down)');
    await appears('2 queues and topics are already down');
    assert.equal(await page.getByLabel('Node 3').isChecked(), false);
    assert.equal(await page.getByText('would stay available').count(), 0);
  },

  async 'the overview has the steps of the status, and elects a replica'() {
    await go(page, '#/');
    await showsTheStepsOfStatus(/^restart node 3/);
    await appears('Elect the replica on node 1…');
    await checkView(page, 'next steps');
    await button('Elect the replica on node 1…').click();
    await confirm('Elect leader');
    await until('the election', async () => (await object('paired')).copies.find(c => c.leads)?.node === 1);
  },

  async 'a dead node can be drained, and a link leads to what is only at risk'() {
    await api('DELETE', 'queues/%2F/lonely');
    await page.getByRole('link', { name: 'Manage node 3' }).click();
    await button('Drain').click();
    await confirm('Drain node 3');
    await until('the drain', async () => (await api('GET', 'trine/v1/nodes')).find(n => n.node === 3).draining);
    await until('no outage', async () => (await api('GET', 'trine/v1/overview')).counts.down === 0);
    await go(page, '#/nodes');
    await page.getByRole('link', { name: 'View affected queues and topics' }).click();
    await page.getByRole('link', { name: 'safe', exact: true }).waitFor();
  },

  async 'without a majority, the pages load and advise a restart'() {
    cluster('kill', 2);
    await go(page, '#/');
    await showsTheStepsOfStatus(/^restart nodes 2 and 3/);
    assert.doesNotMatch(await page.getByRole('table', { name: 'Needs attention' }).innerText(), /network/);
    await until('the loss of quorum', async () => (await api('GET', 'trine/v1/nodes?brief=true')).some(n => n.state === 'alone'));
    for (const address of ['nodes', 'nodes/1', 'nodes/3', 'durability', 'queues', 'queues/%2F/safe']) { // tour.mjs visits all pages
      await go(page, '#/' + address);
      assert.equal(await page.locator('main > .empty:has(a[href="#/"])').count(), 0, address);
    }
    for (const address of ['#/transactions', '#/sessions', '#/retained']) { // only a majority has their data
      await go(page, address);
      await page.getByText('cannot be listed now. This node cannot reach a majority').waitFor();
    }
    await page.getByRole('link', { name: 'View the outage' }).click();
    await showsTheStepsOfStatus(/^restart nodes 2 and 3/);
  },

  async 'without a majority, a logout says that a copy of the session stays valid'() {
    await page.locator('.top summary').click();
    await button('Log out').click();
    await page.getByRole('alert').getByText(/Logout was incomplete: .*cookie stays valid/).waitFor();
    assert.equal((await page.request.get(home + 'api/whoami')).status(), 401);
  },
});
