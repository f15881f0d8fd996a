// Single sign-on with a real identity provider, through a load balancer with a path prefix.
import assert from 'node:assert/strict';
import { checkView, cluster, go, home, login, open, run, until } from './browser.mjs';

const { page, heading } = await open();
const signOn = page.getByRole('button', { name: 'Log in with single sign-on' });
const userMenu = page.locator('.menu summary');

/** Starts single sign-on by keyboard, and waits for the provider's login form. */
async function openProvider() {
  await signOn.and(page.locator(':focus')).waitFor();
  await page.keyboard.press('Enter');
  await page.waitForURL(url => url.href.startsWith(process.env.CONSOLE_PROVIDER));
}

/** @param {string} name a user of the provider */
async function signOnAs(name) {
  await openProvider();
  await page.locator('input[name=username]').fill(name);
  await page.locator('input[name=password]').fill(process.env.CONSOLE_PASSWORD);
  await page.keyboard.press('Enter');
}

/** Returns the status of GET api/whoami with the browser's cookies, without renewing the session. */
async function whoamiStatus() {
  return (await page.request.get(home + 'api/whoami')).status();
}

await run(page, {
  async 'the login page offers single sign-on and a password form'() {
    await page.goto(home + '#/nodes');
    await signOn.waitFor();
    await checkView(page, 'login');
    await page.reload();
  },

  async 'a canceled login returns with the reason'() {
    await openProvider();
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('alert').getByText('access_denied').waitFor();
  },

  async 'a user without a tag is refused, although a local administrator has the same name'() {
    await signOnAs('guest');
    await page.getByRole('alert').getByText('user "guest" cannot use the console').waitFor();
    assert.equal(await whoamiStatus(), 401);
    await checkView(page, 'login refused');
    await signOn.focus();
  },

  async 'another account logs in and arrives at the requested page'() {
    await signOnAs('alice');
    await heading('Nodes').waitFor();
    assert.equal(page.url(), home + '#/nodes');
    assert.equal(await userMenu.textContent(), 'alice');
    assert.equal(await page.evaluate(() => document.cookie + localStorage.length + sessionStorage.length), '00');
  },

  async 'the open console outlives its first token'() {
    const refused = [];
    const record = response => response.status() === 401 && refused.push(response.url());
    page.on('response', record);
    const firstTokenExpired = Date.now() + 7_000; // its lifetime and the clock skew
    await page.waitForResponse(r => r.url().includes('/v1/') && r.ok() && Date.now() > firstTokenExpired);
    await go(page, '#/users');
    page.off('response', record);
    assert.deepEqual(refused, []);
  },

  async 'a console that is opened after the token expired renews it'() {
    await page.goto('about:blank');
    await until('the token expires', async () => await whoamiStatus() === 401);
    await page.goto(home);
    assert.equal(await userMenu.textContent(), 'alice');
  },

  async 'logging out also ends the session at the provider'() {
    await userMenu.click();
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signOn.waitFor();
    assert.equal(await whoamiStatus(), 401);
    await openProvider();
    await page.locator('input[name=username]').waitFor();
  },

  async 'a local user logs in with a password'() {
    await login(page);
    assert.equal(await userMenu.textContent(), 'guest');
  },

  async 'without a majority, logging out still ends both sessions'() {
    await page.context().clearCookies();
    await page.goto(home);
    await signOnAs('bob');
    await userMenu.waitFor();
    for (const node of [2, 3]) cluster('kill', node);
    await until('the loss of quorum', async () => (await (await page.request.get(home + 'api/trine/v1/overview')).json()).old);
    await userMenu.click();
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signOn.waitFor();
    assert.equal(await whoamiStatus(), 401);
    await openProvider();
    await page.locator('input[name=username]').waitFor();
  },
});
