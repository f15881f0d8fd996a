// Blocking and unblocking a user.
import assert from 'node:assert/strict';
import { api, checkView, go, login, open, run } from './browser.mjs';

const { page, dialog } = await open();
const main = page.locator('main');
const button = (within, name) => within.getByRole('button', { name, exact: true });

await login(page);
await run(page, {
  async 'a user is blocked and unblocked'() {
    await go(page, '#/users');
    await button(main, 'Block user').click();
    await dialog.locator('[name="name"]').fill('<b>leaver');
    await button(dialog, 'Block user').click();
    await dialog.getByText('Closed 0 connections').waitFor();
    await page.keyboard.press('Escape');
    await button(main, 'Unblock <b>leaver').waitFor();
    await checkView(page, 'blocked users');
    await button(main, 'Unblock <b>leaver').click();
    await button(dialog, 'Unblock user').click();
    await button(main, 'Unblock <b>leaver').waitFor({ state: 'detached' });
    assert.deepEqual((await api('GET', 'trine/v1/blocked-users')).items, []);
  },
});
