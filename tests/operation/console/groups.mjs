// Blocked, lagging and share groups; transactions; RocketMQ's groups and brokers. groups_test.go runs the clients.
import assert from 'node:assert/strict';
import { api, checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, dialogRemoved, heading } = await open();
const main = page.locator('main');
const button = name => main.getByRole('button', { name, exact: true });
const input = label => dialog.getByLabel(label);
const transaction = 'payments <1>';

/** Submits the dialog with the keyboard and waits until it has closed. */
async function submit(name) {
  await confirm(name);
  await dialog.waitFor({ state: 'hidden' });
}

/** Returns the overridden settings of a RocketMQ group. */
async function overridden(group) {
  const { settings } = await api('GET', `trine/v1/rocketmq/groups?name=${group}`);
  return Object.fromEntries(settings.filter(s => s.overridden).map(s => [s.name, s.value]));
}

await login(page);
await run(page, {
  async 'a share group shows its start offsets and its records in flight'() {
    await checkPage(page, '#/groups/workers');
    await main.getByText('Kafka share group').waitFor();
    await main.getByRole('columnheader', { name: 'Start offset' }).waitFor();
    assert.match(await main.locator('.facts > div', { hasText: 'In flight' }).textContent(), /In flight\s*\d/);
  },

  async 'a RocketMQ group is created and configured'() {
    await go(page, '#/groups');
    await button('Create RocketMQ group').press('Enter');
    await input('Name').first().fill('shipping');
    await input('Maximum retries').fill('0');
    await input('Ordered consumption').press('Space');
    await input('Retry delays').fill('soon');
    await dialog.getByRole('button', { name: 'Create group' }).click();
    await dialog.getByRole('alert').getByText('invalid delay "soon"').waitFor();
    await checkView(page, 'create group');
    await input('Retry delays').fill('10s');
    await submit('Create group');
    await heading('shipping').waitFor();
    assert.deepEqual(await overridden('shipping'), { consumeMessageOrderly: 'true', groupRetryPolicy: '10s', retryMaxTimes: '0' });
    await checkView(page, 'RocketMQ group');
    await button('Edit retryMaxTimes').press('Enter');
    await input('Reset to the default').check();
    await submit('Save');
    assert.deepEqual(await overridden('shipping'), { consumeMessageOrderly: 'true', groupRetryPolicy: '10s' });
  },

  async 'the mode and a setting of a broker are changed'() {
    await go(page, '#/nodes');
    await main.getByRole('link', { name: 'RocketMQ brokers' }).press('Enter');
    await button('Change mode of all').press('Enter');
    await input('Mode').first().selectOption('sync');
    await input('Let the slave take over').check();
    await checkView(page, 'change mode');
    await submit('Change mode');
    await checkPage(page, '#/brokers/broker-2');
    await button('Edit fileReservedTime').press('Enter');
    await input('Value').fill('24');
    await submit('Save');
    const { items } = await api('GET', 'trine/v1/rocketmq/brokers');
    const summary = b => [b.mode, b.replicas, b.promote, b.settings.find(s => s.name === 'fileReservedTime').value].join();
    assert.deepEqual(items.map(summary), ['sync,2,true,72', 'sync,2,true,24', 'sync,2,true,72']);
    await checkPage(page, '#/brokers');
  },

  async 'a group that is connected but behind shows the reason'() {
    await go(page, '#/groups/stuck');
    await main.getByText('their offsets have not advanced').waitFor();
    assert.equal((await main.locator('.head .state').textContent()).trim(), 'lagging');
    await checkView(page, 'lagging group');
  },

  async 'a monitoring user sees transactions and is offered no changes'() {
    await api('PUT', 'users/watcher', { password: 'watcher', tags: 'monitoring' });
    await login(page, 'watcher', 'watcher');
    for (const address of ['#/groups', '#/groups/shipping?protocol=rocketmq', '#/brokers', '#/brokers/broker-1', '#/transactions']) {
      await go(page, address);
      assert.equal(await main.getByRole('button', { name: /^(Abort|Create|Edit|Change|Reset|Delete)/ }).count(), 0, address);
    }
    await button(`Details of ${transaction}`).waitFor();
    await login(page);
  },

  async 'a blocked group leads to its transaction, which is aborted'() {
    await go(page, '#/groups/billing');
    await main.getByText(`Blocked by transaction "${transaction}"`).waitFor();
    await main.getByText(`trine transaction abort '${transaction}'`).waitFor();
    await checkView(page, 'blocked group');
    await checkPage(page, '#/groups');
    await checkPage(page, '#/transactions');
    await go(page, '#/groups/billing');
    await main.getByRole('link', { name: 'View transaction' }).press('Enter');
    await main.getByRole('link', { name: 'billing' }).waitFor();
    await button(`Details of ${transaction}`).press('Enter');
    await checkView(page, 'transaction details');
    await page.keyboard.press('Escape');
    await dialogRemoved();
    await button(`Abort ${transaction}`).press('Enter');
    await checkView(page, 'abort transaction');
    await submit('Abort transaction');
    await until('the group is unblocked', async () => !(await api('GET', 'trine/v1/group?protocol=kafka&name=billing')).blocked_by);
  },

  async 'a half message is aborted'() {
    await go(page, '#/transactions');
    await button(`Abort ${process.env.HALF_MESSAGE}`).click();
    await dialog.locator('.plan').getByText('TRANS_CHECK_MAX_TIME_TOPIC').waitFor();
    await submit('Abort transaction');
    await main.getByText('No open transactions.').waitFor();
  },
});
