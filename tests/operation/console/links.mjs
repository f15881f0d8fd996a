// The pages of links, and the banner of a standby. The browser stays on one cluster while the roles change.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { api, checkPage, checkView, go, home, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, heading } = await open();
const main = page.locator('main');
const banner = page.getByRole('complementary', { name: 'Role of this cluster' });
const button = (name, scope = main) => scope.getByRole('button', { name, exact: true });
const [here, other] = [home.replace(/\/$/, ''), process.env.CONSOLE_OTHER];

/**
 * Runs trine link against a cluster.
 * @param {string} cluster its URL
 * @param {...string} args
 */
function link(cluster, ...args) {
  const env = { ...process.env, TRINE_FROM_PASSWORD: 'guest' };
  execFileSync(process.env.CONSOLE_TRINE, ['link', ...args, '--http', cluster], { env, stdio: 'pipe' });
}

/**
 * Waits until the link is in a state, and loads its page again.
 * @param {string} state
 */
async function reaches(state) {
  await until(`the link is ${state}`, async () => (await api('GET', 'trine/v1/links/dr')).state === state);
  await go(page, '#/links');
  await go(page, '#/links/dr');
}

await api('PUT', 'users/watcher', { password: 'watcher', tags: 'monitoring' });
await api('PUT', 'users/clerk', { password: 'clerk', tags: 'management' });
await api('PUT', 'queues/%2F/orders', { durable: true });
await login(page);
await run(page, {
  async 'the search finds the empty page'() {
    await page.keyboard.press('/');
    await page.keyboard.type('standby');
    await until('it is the first result', async () => /^Links/.test(await dialog.getByRole('option').first().innerText()));
    await page.keyboard.press('Enter');
    await heading('Links').waitFor();
    await main.getByText('No links yet').waitFor();
  },

  async 'a primary shows what the loss of its site would lose'() {
    link(other, 'create', 'dr', '--from', here, '--from-user', 'guest', '--advertise', other);
    link(here, 'status', 'dr', '--wait', '1m');
    await reaches('ok');
    await main.getByText(/If this site is lost now: 0 messages, [\d.]+ s/).waitFor();
    assert.equal(await button('Pause').count() + await banner.count(), 0);
    await checkPage(page, '#/links');
  },

  async 'a primary lists the queues that its standby lacks'() {
    const markup = '<img src=x onerror=alert(1)>';
    link(other, 'pause', 'dr');
    await api('PUT', `queues/%2F/${encodeURIComponent(markup)}`, { durable: true });
    await api('POST', 'exchanges/%2F/amq.default/publish',
      { routing_key: markup, payload: 'hello', payload_encoding: 'string', properties: {} });
    await reaches('paused');
    await main.getByText('If this site is lost now: 1 message,').waitFor();
    await main.getByRole('row').getByText(markup).waitFor();
    await checkView(page, 'lagging link');
    link(other, 'resume', 'dr');
    link(other, 'status', 'dr', '--wait', '1m');
  },

  async 'a standby has a banner, and is paused and resumed'() {
    link(other, 'switch', 'dr');
    await until('it is the standby', async () => (await api('GET', 'trine/v1/role')).phase === 'standby');
    await reaches('ok');
    await go(page, '#/queues');
    await banner.getByText('This cluster is a standby').waitFor();
    await banner.getByRole('link', { name: 'View link' }).press('Enter');
    await button('Pause').press('Enter');
    await confirm('Pause link');
    await main.getByText('Link "dr" is paused').waitFor();
    await checkView(page, 'paused link');
    await button('Resume').press('Enter');
    await reaches('ok');
    await button('Copy trine link promote dr').press('Enter');
    await page.getByRole('status').getByText(/(Copied|Selected) the command/).waitFor();
  },

  async 'other users see the banner, but no actions'() {
    await login(page, 'watcher', 'watcher');
    await go(page, '#/links/dr');
    await main.getByText('Last contact').waitFor();
    assert.equal(await main.getByRole('button', { name: /Pause|Copy/ }).count(), 0);
    await login(page, 'clerk', 'clerk');
    await banner.getByText('This cluster is a standby').waitFor();
    assert.equal(await banner.getByRole('link').count(), 0);
    await login(page);
  },

  async 'a fenced cluster shows how to rejoin'() {
    link(here, 'switch', 'dr');
    link(other, 'status', 'dr', '--wait', '1m');
    link(other, 'promote', 'dr', '--force', '--yes');
    await reaches('fenced');
    await banner.getByText('This cluster is fenced').waitFor();
    await button('Copy trine link rejoin dr').waitFor();
    await checkView(page, 'fenced link');
    await go(page, '#/');
    await main.getByText('Link "dr" is fenced').waitFor();
  },
});
