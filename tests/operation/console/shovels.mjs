// The shovels page.
import assert from 'node:assert/strict';
import { api, checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, dialogRemoved, heading } = await open();
const main = page.locator('main');
const field = name => dialog.locator(`[name="${name}"]`);
const press = (name, scope = main) => scope.getByRole('button', { name, exact: true }).press('Enter');
const row = name => main.locator('tbody tr').filter({ hasText: name });
const status = async name => (await api('GET', 'shovels')).find(s => s.name === name);
const markup = '<img src=x onerror=alert(1)>';

async function submit(name) {
  await confirm(name);
  await dialog.waitFor({ state: 'hidden' });
}

/** Waits until a shovel is in a state, and reloads the page's data. */
async function reaches(name, state) {
  await until(`${name} is ${state}`, async () => (await status(name))?.state === state);
  await go(page, '#/vhosts');
  await go(page, '#/shovels');
}

await login(page);
await run(page, {
  async 'the search finds the empty page'() {
    await page.keyboard.press('/');
    await page.keyboard.type('shovel');
    await until('it is the first result', async () => /^Shovels/.test(await dialog.getByRole('option').first().innerText()));
    await page.keyboard.press('Enter');
    await heading('Shovels').waitFor();
    await main.getByText('No shovels yet').waitFor();
  },

  async 'a shovel is created after a mistake, and moves a message'() {
    await press('Create shovel');
    await field('name').fill('orders-to-archive');
    await field('src-queue').fill('shovel-in');
    await field('dest-queue').fill('shovel-out');
    await field('dest-uri').fill('http://127.0.2.1');
    await press('Create shovel', dialog);
    await dialog.getByRole('alert').getByText('not a valid URI').waitFor();
    await checkView(page, 'create shovel');
    await field('dest-uri').fill('');
    await submit('Create shovel');
    await reaches('orders-to-archive', 'running');
    await api('POST', 'exchanges/%2F/amq.default/publish',
      { routing_key: 'shovel-in', payload: 'hello', payload_encoding: 'string', properties: {} });
    await until('it is forwarded', async () => (await status('orders-to-archive')).forwarded === 1);
  },

  async 'a failing shovel shows the reason without the password'() {
    await api('PUT', `parameters/shovel/%2F/${encodeURIComponent(markup)}`,
      { value: { 'src-uri': 'amqp://app:hunter2@127.0.2.1:1', 'src-queue': 'a', 'dest-uri': 'amqp://' } });
    await reaches(markup, 'terminated');
    await row(markup).getByText('connection refused').waitFor();
    assert.doesNotMatch(await main.innerText(), /hunter2/);
    await checkPage(page, '#/shovels');
    await press(`Details ${markup}`);
    await checkView(page, 'shovel details');
    await page.keyboard.press('Escape');
    await dialogRemoved();
  },

  async 'a shovel is restarted'() {
    await press('Restart orders-to-archive');
    await page.getByRole('status').getByText('Restarted shovel').waitFor();
    await until('its counter is reset', async () => (await status('orders-to-archive')).forwarded === 0);
  },

  async 'the next page keeps refreshing after a slow action of the previous one'() {
    const held = new Promise(resolve => { page.route('**/restart', resolve, { times: 1 }); });
    await go(page, '#/shovels');
    await press('Restart orders-to-archive');
    const restart = await held;
    await go(page, '#/vhosts');
    await Promise.all([page.waitForResponse('**/restart'), restart.continue()]);
    await page.waitForRequest(/api\/vhosts/);
    await go(page, '#/shovels');
  },

  async 'a filter does not undo a navigation'() {
    await main.getByRole('searchbox').evaluate(input => {
      input.value = 'orders';
      input.dispatchEvent(new Event('input'));
      location.hash = '#/vhosts';
      return new Promise(resolve => { setTimeout(resolve, 500); }); // fires after the filter's own timer
    });
    assert.equal(await page.evaluate(() => location.hash), '#/vhosts');
    await go(page, '#/shovels');
  },

  async 'a stopped shovel is started after a confirmation'() {
    // Only an upgrade or a restore stops a shovel, so the list is altered to show one.
    await page.route('**/api/shovels', async route => {
      const shovels = await (await route.fetch()).json();
      await route.fulfill({ json: shovels.map(s => ({ ...s, state: 'terminated', trine_state: 'stopped' })) });
    });
    await reaches('orders-to-archive', 'running');
    await press('Start orders-to-archive');
    await dialog.getByText('Queue shovel-in').getByText('this cluster, /').waitFor();
    await submit('Start shovel');
    await page.getByRole('status').getByText('Started shovel').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  },

  async 'a monitoring user cannot change shovels'() {
    await api('PUT', 'users/shovel-viewer', { password: 'secret', tags: 'monitoring' });
    await login(page, 'shovel-viewer', 'secret');
    await go(page, '#/shovels');
    await row('orders-to-archive').waitFor();
    assert.equal(await main.getByRole('button', { name: /^(Create|Delete|Start)/ }).count(), 0);
  },

  async 'a policymaker sees the shovels of its virtual hosts'() {
    await api('PUT', 'users/shovel-author', { password: 'secret', tags: 'policymaker' });
    await api('PUT', 'permissions/%2F/shovel-author', { configure: '.*', write: '.*', read: '.*' });
    await login(page, 'shovel-author', 'secret');
    await go(page, '#/policies');
    await main.getByRole('link', { name: 'Shovels' }).click();
    await row('orders-to-archive').waitFor();
  },

  async 'shovels are deleted'() {
    await login(page);
    await go(page, '#/shovels');
    for (const name of ['orders-to-archive', markup]) {
      await press(`Delete ${name}`);
      await submit('Delete shovel');
      await row(name).waitFor({ state: 'detached' });
    }
    assert.deepEqual(await api('GET', 'parameters/shovel'), []);
  },
});
