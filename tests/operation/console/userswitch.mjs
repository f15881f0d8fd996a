// An administrator and a team's user share a browser.
import assert from 'node:assert/strict';
import { api, checkPage, go, home, login, open, run, until } from './browser.mjs';

const { page, dialog } = await open();
const shown = () => page.locator('body').innerText();
const refresh = () => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
const cookie = async () => (await page.context().cookies()).map(c => `${c.name}=${c.value}`).join('; ');
const status = async (node, Cookie) => (await fetch(home.replace(/1:15672/, `${node}:15672`) + 'api/whoami', { headers: { Cookie } })).status;

for (const name of ['ours', 'theirs']) {
  await api('PUT', `vhosts/${name}-host`);
  await api('PUT', `users/${name}-user`, { password: 'secret', tags: 'management' });
  await api('PUT', `permissions/${name}-host/${name}-user`, { configure: '.*', write: '.*', read: '.*' });
  await api('PUT', `user-limits/${name}-user/max-channels`, { value: 5 });
  await api('PUT', `vhost-limits/${name}-host/max-queues`, { value: 5 });
  await api('PUT', `queues/${name}-host/${name}-queue`, { durable: true });
  await api('PUT', `exchanges/${name}-host/${name}-exchange`, { type: 'direct' });
  await api('PUT', `policies/${name}-host/${name}-policy`, { pattern: '.', definition: { 'max-length': 5 } });
}
await api('POST', 'trine/v1/acls', { effect: 'allow', user: ['ours-user'], topic: ['ours-topic'], operation: ['read'] });

await run(page, {
  async 'a logout ends that session on every node, and no other'() {
    await login(page);
    const other = await cookie();
    await login(page);
    const ended = await cookie();
    await page.locator('.top summary').click();
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByLabel('Username').waitFor();
    for (const node of [1, 2, 3]) {
      await until(`status 401 on node ${node}`, async () => await status(node, ended) === 401);
      assert.equal(await status(node, other), 200);
    }
  },

  async 'an ended session says so, and leaves neither its page nor its dialog'() {
    await login(page);
    await go(page, '#/users');
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog.waitFor();
    await page.context().clearCookies();
    await refresh();
    await page.getByText('Your session has ended.').waitFor();
    await dialog.waitFor({ state: 'detached' });
    await page.getByLabel('Username').fill('ours-user');
    await page.getByLabel('Password').fill('secret');
    await page.keyboard.press('Enter');
    await page.getByText('You do not have permission').waitFor();
    assert.doesNotMatch(await shown(), /theirs/);
  },

  async 'a login in another tab replaces the pages of this one'() {
    await login(page);
    await go(page, '#/vhosts');
    await page.context().request.post(home + 'api/login', { form: { username: 'ours-user', password: 'secret' } });
    await refresh();
    await page.locator('.top summary', { hasText: 'ours-user' }).waitFor();
  },

  async "a team's user sees only the team's objects"() {
    await until('the other group', async () => (await api('GET', 'trine/v1/object?protocol=kafka&name=ours-topic')).group_list.length);
    for (const address of ['', 'queues', 'topics/ours-topic', 'exchanges', 'groups', 'transactions', 'connections', 'channels', 'retained', 'vhosts', 'policies', 'limits']) {
      await go(page, '#/' + address);
      assert.doesNotMatch(await shown(), /theirs|guest|do not have permission/, address);
    }
    await checkPage(page, '#/queues/ours-host/ours-queue');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.keyboard.type('rs-');
    await dialog.getByRole('option', { name: 'ours-policy' }).waitFor();
    assert.doesNotMatch(await dialog.innerText(), /theirs|missing/);
  },
});
for (const name of ['ours', 'theirs']) await api('DELETE', `vhosts/${name}-host`);
await api('DELETE', 'trine/v1/acls?user=ours-user');
