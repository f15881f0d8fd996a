// The access rules page, after the user app has been refused the queue and the topic "payroll".
import assert from 'node:assert/strict';
import { checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, dialogRemoved, heading } = await open();
const main = page.locator('main');
const field = name => dialog.locator(`[name="${name}"]`);
const press = (name, scope = main) => scope.getByRole('button', { name, exact: true }).press('Enter');
const rows = main.locator('tbody tr');
const markup = '<img src=x onerror=alert(1)>';

async function submit(name) {
  await confirm(name);
  await dialogRemoved();
}

await login(page, 'ops', 'ops-password');
await run(page, {
  async 'a rejected request offers the grant'() {
    await go(page, '#/connections');
    await main.getByRole('button', { name: 'Grant access' }).waitFor();
    await checkPage(page, '#/events');
    const queue = rows.filter({ hasText: "trine user grant app --vhost / --add --read '^payroll$'" });
    assert.equal(await queue.getByRole('link', { name: 'Edit user' }).getAttribute('href'), '#/users/app');
    await press('Grant access', rows.filter({ hasText: 'trine acl allow app --topic payroll' }).first());
    assert.deepEqual([await field('user').inputValue(), await field('name').inputValue(),
      await field('operation-topic').inputValue()], ['app', 'payroll', 'describe']);
    await field('role').selectOption('both');
    await field('group').fill('wages');
    await submit('Add rule');
    await page.getByRole('status').getByText('Added 3 rules.').waitFor();
  },

  async 'the search finds the page'() {
    await page.keyboard.press('/');
    await page.keyboard.type('acl');
    await until('it is the first result', async () => /^Access rules/.test(await dialog.getByRole('option').first().innerText()));
    await page.keyboard.press('Enter');
    await heading('Access rules').waitFor();
  },

  async 'a deny rule is added after a mistake'() {
    await go(page, '#/acls');
    await press('Add rule');
    await field('user').fill(markup);
    await field('effect').selectOption('deny');
    assert.equal(await field('role').inputValue(), 'all');
    await field('role').selectOption('single');
    await field('name').fill('orders*');
    await field('operation-topic').selectOption('all');
    await field('host').fill('10.0.0');
    await press('Add rule', dialog);
    await dialog.getByRole('alert').getByText('invalid host "10.0.0"').waitFor();
    await field('host').fill('10.0.0.0/8');
    await dialog.getByText('does not exist').waitFor();
    await submit('Add rule');
    await rows.filter({ hasText: markup }).waitFor();
    await checkView(page, 'rules');
  },

  async 'the tables of a user fit on a phone'() {
    await checkPage(page, '#/users/app');
    const desktop = page.viewportSize();
    await page.setViewportSize({ width: 390, height: 844 });
    const overflows = await main.locator('.scroll').evaluateAll(all => all.map(e => e.scrollWidth - e.clientWidth));
    assert.deepEqual(overflows.filter(Boolean), []);
    await page.setViewportSize(desktop);
  },

  async 'the list is filtered'() {
    await go(page, '#/acls');
    await main.getByLabel('Resource').selectOption('Group');
    await until('three groups remain', async () => await rows.count() === 3);
    await main.getByRole('searchbox').fill('ledger-grpc');
    await until('the prefix remains', async () => await rows.count() === 1);
    assert.match(await rows.innerText(), /ledger\*/);
  },

  async 'a check explains each decision'() {
    await go(page, '#/acls');
    await press('Check access');
    await field('user').fill('app');
    await field('role').selectOption('consumer');
    await field('topic').fill('orders');
    await field('group').fill('audit');
    await press('Check', dialog);
    await dialog.getByRole('heading', { name: 'Access is denied for app' }).waitFor();
    await dialog.getByText('Rule: allow read for app on topic orders').waitFor();
    await dialog.getByText('trine acl allow app --group audit').waitFor();
    await checkView(page, 'check result');
    await submit('Close');

    await press('Check access');
    await field('role').selectOption('single');
    await field('type').selectOption('queue');
    await field('name').fill('jobs');
    await checkView(page, 'check');
    await press('Check', dialog);
    await dialog.getByRole('heading', { name: 'Access is allowed for app' }).waitFor();
    await submit('Close');
  },

  async 'a rule is deleted after a confirmation'() {
    const before = await rows.count();
    await rows.filter({ hasText: markup }).getByRole('button', { name: /^Delete/ }).press('Enter');
    await submit('Delete rule');
    await until('one rule is gone', async () => await rows.count() === before - 1);
    assert.equal(await rows.filter({ hasText: markup }).count(), 0);
  },

  async 'a monitoring user can only view and check'() {
    await go(page, '#/users');
    await press('Create user');
    await field('name').fill('watcher');
    await field('password').fill('secret');
    await field('tag').selectOption('monitoring');
    await submit('Create user');
    await login(page, 'watcher', 'secret');
    await go(page, '#/acls');
    await rows.first().waitFor();
    assert.deepEqual(await main.locator('.head button, td button').allInnerTexts(), ['Check access']);
    await go(page, '#/events');
    assert.equal(await main.locator('td button, td .button').count(), 0);
  },
});
