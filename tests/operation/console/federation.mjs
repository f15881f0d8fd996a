// Upstreams, upstream sets and federation links. The upstream is another virtual host of the same cluster.
import assert from 'node:assert/strict';
import { api, checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog } = await open();
const main = page.locator('main');
const button = name => main.getByRole('button', { name, exact: true });
const all = { configure: '.*', write: '.*', read: '.*' };
const name = 'east <1>';
const upstreamPath = `parameters/federation-upstream/fed-down/${encodeURIComponent(name)}`;

/** Submits the dialog with the keyboard and waits until it has closed. */
async function submit(action) {
  await confirm(action);
  await dialog.waitFor({ state: 'hidden' });
}

for (const vhost of ['fed-up', 'fed-down']) {
  await api('PUT', `vhosts/${vhost}`, {});
  await api('PUT', `permissions/${vhost}/guest`, all);
}
await api('PUT', 'exchanges/fed-down/fed-events', { type: 'topic' });
await api('PUT', 'policies/fed-down/fed', { pattern: '^fed-', definition: { 'federation-upstream-set': 'all' } });
await api('PUT', 'users/fed-monitor', { password: 'secret', tags: 'monitoring' });
await api('PUT', 'permissions/fed-down/fed-monitor', all);

await login(page);
await run(page, {
  async 'an upstream is created, and invalid settings are explained'() {
    await go(page, '#/federation');
    await button('Create upstream').press('Enter');
    await dialog.getByLabel('Name').first().fill(name);
    await dialog.getByLabel('Virtual host').selectOption('fed-down');
    await dialog.locator('[name=uri]').fill('east.example');
    await dialog.getByText('Federated exchanges').press('Enter');
    await dialog.getByLabel('Maximum hops').fill('2');
    await dialog.getByRole('button', { name: 'Create upstream' }).click();
    await dialog.getByRole('alert').getByText('URI').waitFor();
    await checkView(page, 'create upstream');
    await dialog.locator('[name=uri]').fill('amqp:///fed-up');
    await submit('Create upstream');
    assert.deepEqual((await api('GET', upstreamPath)).value, { uri: ['amqp:///fed-up'], 'max-hops': 2 });
  },

  async 'links show their status without credentials'() {
    await api('PUT', 'parameters/federation-upstream/fed-down/west', { value: { uri: 'amqp://app:hunter2@127.0.0.1:1' } });
    await until('both links have a status', async () =>
      (await api('GET', 'federation-links/fed-down')).map(link => link.status).join() === 'running,error');
    await button('Create set').press('Enter');
    await dialog.getByLabel('Name').first().fill('coasts');
    await dialog.getByLabel('Virtual host').selectOption('fed-down');
    await dialog.locator('[name=members]').fill(`${name}, west`);
    await submit('Create set');
    await main.getByRole('cell', { name: 'coasts', exact: true }).waitFor();
    await main.getByText('Running').waitFor();
    await main.getByText('connection refused').waitFor();
    assert.doesNotMatch(await main.textContent(), /hunter2/);
    await checkPage(page, '#/federation');
    await button(`Restart link from ${name} to fed-events`).press('Enter');
    await page.getByText('Restarted the link.').waitFor();
  },

  async 'an upstream is edited and deleted'() {
    await button(`Edit upstream ${name}`).press('Enter');
    await dialog.getByLabel('Prefetch count').fill('10');
    await submit('Save');
    assert.deepEqual((await api('GET', upstreamPath)).value, { uri: ['amqp:///fed-up'], 'max-hops': 2, 'prefetch-count': 10 });
    await button('Delete upstream west').press('Enter');
    await submit('Delete upstream');
    await main.getByText('connection refused').waitFor({ state: 'hidden' });
  },

  async 'a monitoring user sees links but no upstreams'() {
    await login(page, 'fed-monitor', 'secret');
    await go(page, '#/federation');
    await main.getByRole('link', { name: 'fed-events' }).waitFor();
    assert.equal(await button('Create upstream').count(), 0);
    for (const path of ['vhosts/fed-down', 'vhosts/fed-up', 'users/fed-monitor']) await api('DELETE', path);
  },
});
