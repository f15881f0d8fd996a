// Creates the resources and the least-privilege user of the example in docs/security/ACCESS.md, with the console alone.
import { checkPage, checkView, go, login, open, run } from './browser.mjs';

const { page, confirm, dialog, heading } = await open();
const main = page.locator('main');
const field = name => dialog.locator(`[name="${name}"]`);

/**
 * Opens a dialog with the keyboard, and fills in its fields.
 * @param {Record<string, string>} values by the names of the fields
 */
async function fill(button, values) {
  await main.getByRole('button', { name: button, exact: true }).first().press('Enter');
  for (const [name, value] of Object.entries(values)) {
    const isSelect = await field(name).evaluate(e => e.tagName === 'SELECT');
    await (isSelect ? field(name).selectOption(value) : field(name).fill(value));
  }
}

async function submit(button) {
  await confirm(button);
  await dialog.waitFor({ state: 'hidden' });
}

/** Creates an object from a list, and waits for its page. */
async function create(address, button, values) {
  await go(page, address);
  await fill(button, values);
  await submit(button);
  await heading(values.name).waitFor();
}

await login(page, 'ops', 'ops-password');
await run(page, {
  async 'the queue and the topics are created'() {
    await create('#/queues', 'Create queue', { name: 'jobs' });
    await create('#/exchanges', 'Create exchange', { name: 'shop', type: 'direct' });
    await fill('Add binding', { destination: 'jobs', key: 'job' });
    await submit('Bind');
    await create('#/queues', 'Create topic', { name: 'orders' });
    for (const name of ['payments', 'refunds']) await create('#/queues', 'Create topic', { name, protocol: 'rocketmq' });
  },

  async 'there are no access rules at first'() {
    await checkPage(page, '#/acls');
    await main.getByText('No access rules.').waitFor();
  },

  async 'the user gets permissions and access rules'() {
    await create('#/users', 'Create user', { name: 'app', password: 'app-password' });
    await fill('Add permissions', { configure: '^$', write: '^shop$', read: '^jobs$' });
    await submit('Save');
    for (const [topic, group] of [['orders', 'billing'], ['payments', 'ledger*'], ['refunds', 'ledger*']]) {
      await fill('Add rule', { role: 'both', topic, group });
      if (topic === 'orders') await checkView(page, 'add rule');
      await submit('Add rule');
      await main.getByRole('row', { name: `app allow write Topic ${topic}` }).waitFor();
    }
    await checkView(page, 'user with rules');
  },
});
