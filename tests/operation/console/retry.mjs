// Delayed retry of quorum queues: the dialogs for queues and policies, and the number of delayed messages.
import assert from 'node:assert/strict';
import { api, checkView, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, heading } = await open();
const main = page.locator('main');
const created = 'queues/%2F/retry.jobs';
const queue = 'queues/%2F/retry.failed'; // has one delayed message

await login(page);
await run(page, {
  async 'a quorum queue is created with delayed retry'() {
    await go(page, '#/queues?protocol=amqp');
    await main.getByRole('button', { name: 'Create queue', exact: true }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('retry.jobs');
    await dialog.getByLabel(/^Type/).selectOption('quorum');
    await dialog.getByText('Delayed retry', { exact: true }).press('Enter');
    await dialog.getByLabel(/^Messages to delay/).selectOption('all');
    await dialog.getByLabel('Minimum delay', { exact: true }).fill('3600');
    await checkView(page, 'delayed retry');
    await confirm('Create queue');
    await heading('retry.jobs').waitFor();
    assert.deepEqual((await api('GET', created)).arguments,
      { 'x-queue-type': 'quorum', 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 3_600_000 });
    await go(page, '#/queues?protocol=amqp');
    await api('DELETE', created);
  },

  async 'the page of a queue counts its delayed messages'() {
    await until('the message is delayed', async () => (await api('GET', queue)).messages_delayed === 1);
    await go(page, '#/queues/%2F/retry.failed');
    await main.getByText('Delayed', { exact: true }).waitFor();
    await checkView(page, 'delayed messages');
    await main.getByText('More', { exact: true }).click();
    await main.getByRole('button', { name: 'Delete messages…' }).click();
    await dialog.getByText('Deletes 1 message.').waitFor();
    await page.keyboard.press('Escape');
    await go(page, '#/queues/%2F/retry.failed?view=messages');
    await main.getByRole('cell', { name: 'delayed', exact: true }).waitFor();
    await api('DELETE', queue);
  },

  async 'the policy dialog explains an incomplete delayed retry'() {
    await go(page, '#/policies');
    await main.getByRole('button', { name: 'Create policy', exact: true }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('retry');
    await dialog.getByLabel(/^Pattern/).fill('^retry\\.');
    await dialog.getByLabel(/^Settings/).fill('delayed-retry-type: failed');
    await dialog.getByRole('button', { name: 'Create policy', exact: true }).press('Enter');
    await dialog.getByRole('alert').getByText('delayed-retry-min is required').waitFor();
    await checkView(page, 'delayed retry policy');
  },
});
