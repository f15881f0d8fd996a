// Creating, changing, sharing and deleting topics and queues; clients and channels; actions that a user may not perform.
import assert from 'node:assert/strict';
import { api, checkPage, checkView, go, login, open, run, until } from './browser.mjs';

const { page, dialog, heading, usable } = await open();
const main = page.locator('main');
const button = name => main.getByRole('button', { name, exact: true });
const input = label => dialog.getByLabel(label, { exact: true });
const describe = (protocol, name) => api('GET', `trine/v1/object?protocol=${protocol}&name=${name}`);

/** Selects an item of the page's menu. */
async function choose(item) {
  await main.getByText('More', { exact: true }).click();
  await button(item).click();
}

/** Submits the dialog and waits until it has closed. */
async function submit(name) {
  await dialog.getByRole('button', { name, exact: true }).click();
  await dialog.waitFor({ state: 'hidden' });
}

/** Submits the dialog and waits for an error. */
async function submitInvalid(name, error) {
  await dialog.getByRole('button', { name, exact: true }).click();
  await dialog.getByRole('alert').getByText(error).waitFor();
}

/** Adds a row of a name and a value with the keyboard. */
async function addPair(noun, name, value) {
  await dialog.getByRole('button', { name: `Add ${noun}` }).press('Enter');
  await page.keyboard.type(name);
  await page.keyboard.press('Tab');
  await page.keyboard.type(value);
}

/** Returns the actions that a page offers in its heading, its menu and its sections. */
async function offered(address) {
  await go(page, address);
  const names = await main.locator('.head button, section > header button:not([aria-pressed]), td button').allTextContents();
  return names.map(name => name.trim());
}

await login(page);
await run(page, {
  async 'a Kafka topic is created with its settings'() {
    assert.deepEqual(await offered('#/queues?protocol=kafka'), ['Create topic']);
    await button('Create topic').press('Enter');
    await input('Name').fill('t.orders');
    await input('Partitions').fill('2');
    await dialog.getByLabel('Replication factor').fill('9');
    await dialog.getByLabel('Cleanup policy').selectOption('compact,delete');
    await input('Retention time').fill('1.5');
    await addPair('setting', 'max.message.bytes', '2048');
    await submitInvalid('Create topic', /replication factor/i);
    await checkView(page, 'create Kafka topic');
    await dialog.getByLabel('Replication factor').fill('3');
    await submit('Create topic');
    await heading('t.orders').waitFor();
    const { partitions, settings } = await describe('kafka', 't.orders');
    assert.deepEqual([partitions, settings.copies, settings.retention_ms], [2, 3, 36 * 3_600_000]);
  },

  async 'partitions are added, and cannot be removed'() {
    await choose('Add partitions…');
    await input('Total number of partitions').fill('1');
    await submitInvalid('Add partitions', /currently has 2 partition/);
    await input('Total number of partitions').fill('3');
    await submit('Add partitions');
    await until('3 partitions', async () => (await describe('kafka', 't.orders')).partitions === 3);
  },

  async 'a setting is changed, and reset to its default'() {
    await go(page, '#/topics/t.orders');
    await main.getByRole('link', { name: 'Settings' }).click();
    await main.getByRole('row', { name: 'max.message.bytes 2048 2 KiB overridden' }).waitFor();
    await checkView(page, 'topic settings');
    await button('Edit retention.ms').press('Enter');
    await dialog.getByLabel('Value').fill('soon');
    await submitInvalid('Save', /retention\.ms/);
    await dialog.getByLabel('Value').fill('7200000');
    await submit('Save');
    await main.getByRole('row', { name: 'retention.ms 7200000 2 h overridden' }).waitFor();
    await button('Edit retention.ms').click();
    await dialog.getByLabel('Reset to the default').check();
    await submit('Save');
    await main.getByRole('row', { name: 'retention.ms 604800000 7 days' }).waitFor();
  },

  async 'a tiered topic shows its local and remote sizes, and what depends on the bucket'() {
    await api('POST', 'trine/v1/topics', { name: 't.history', partitions: 1,
      settings: { 'remote.storage.enable': 'true', 'local.retention.ms': '1' } });
    await api('POST', 'trine/v1/messages', { protocol: 'kafka', name: 't.history', body: 'x'.repeat(3000) });
    await until('remote history', async () => (await describe('kafka', 't.history')).tier?.remote_only_bytes > 3000);
    await checkPage(page, '#/topics/t.history');
    await main.getByText(/^3(\.0)? KiB only in the bucket/).waitFor();
    await main.getByRole('columnheader', { name: 'First local offset' }).waitFor();
    await main.getByRole('row', { name: / 0 1 1 .* 3(\.0)? KiB 0 B$/ }).waitFor();
    await go(page, '#/queues?name=t.');
    await main.getByRole('row', { name: /^t\.history .* 3(\.0)? KiB 0 B/ }).waitFor();
    await go(page, '#/');
    await main.getByText(/1 partition has\s+3(\.0)? KiB only in the bucket/).waitFor();
    await api('DELETE', 'trine/v1/topics?name=t.history');
  },

  async 'a RocketMQ topic is created, changed and deleted'() {
    const config = () => api('GET', 'trine/v1/rocketmq/topics?name=t_payments');
    const [broker] = (await api('GET', 'trine/v1/rocketmq/brokers')).items;
    await go(page, '#/queues');
    await button('Create topic').click();
    await input('Name').fill('t_payments');
    await dialog.getByLabel('Protocol').selectOption('RocketMQ');
    await dialog.getByLabel('Message type').selectOption('FIFO');
    await input('Queues per broker').fill('2');
    await input('Retention time (hours)').fill('24');
    await dialog.getByLabel('Brokers').fill(broker.name);
    await submit('Create topic');
    await heading('t_payments').waitFor();
    assert.equal((await config()).message_type, 'fifo');

    await choose('Change queues…');
    await input('Read queues').fill('4');
    await submit('Change queues');
    await choose('Change permission…');
    await dialog.getByLabel('Permission').selectOption('Read only');
    await submit('Change permission');
    await choose('Change message type…');
    await dialog.getByLabel('Message type').selectOption('Delay');
    await submit('Change message type');
    const { brokers, message_type: type } = await config();
    assert.deepEqual([type, brokers.map(b => [b.name, b.write_queues, b.read_queues, b.permission])],
      ['delay', [[broker.name, 2, 4, 'r']]]);
    await checkPage(page, '#/topics/t_payments?protocol=rocketmq&view=settings');
    await main.getByRole('row', { name: 'reserve.time 24 overridden' }).waitFor();

    await choose('Delete topic…');
    await dialog.getByLabel('to confirm').fill('t_payments');
    // A busy browser fires the close event late, so the console must leave the topic's page without it.
    await dialog.evaluate(element => element.addEventListener('close', e => e.stopImmediatePropagation(), { capture: true }));
    await submit('Delete topic');
    assert.equal(await page.evaluate(() => location.hash), '#/queues?protocol=rocketmq');
    await assert.rejects(config(), /404/);
  },

  async 'a topic is shared from its page, and unshared from the list'() {
    await go(page, '#/topics/t.orders');
    await choose('Share…');
    await input('Share with RocketMQ clients').check();
    await submitInvalid('Share', /not a valid rocketmq name.*choose another name$/);
    await input('Name for RocketMQ clients').fill('t_orders');
    await submit('Share');
    await main.getByRole('row', { name: 'RocketMQ as t_orders' }).waitFor();

    await go(page, '#/shared');
    await button('Share topic').click();
    await dialog.getByLabel('Name of the topic').fill('t.orders');
    await input('Share with RabbitMQ clients').check();
    await checkView(page, 'share topic');
    await submit('Share');
    await button('Unshare t.orders from RabbitMQ').waitFor();
    await checkPage(page, '#/shared');
    await button('Unshare t.orders from RocketMQ').click();
    await submit('Unshare');
    assert.deepEqual((await api('GET', 'trine/v1/shared?name=kafka/t.orders')).map(s => s.with), ['amqp/t.orders']);
    await checkPage(page, '#/topics/t.orders');
  },

  async 'a queue is created with the arguments of its type'() {
    await go(page, '#/queues?protocol=amqp');
    await button('Create queue').click();
    await input('Name').fill('t.jobs');
    await dialog.getByLabel(/^Type/).selectOption('classic');
    for (const group of ['Limits', 'Dead lettering', 'Delivery']) await dialog.getByText(group, { exact: true }).press('Enter');
    await dialog.getByLabel('Maximum priority').fill('5'); // not sent, because the type changes
    await dialog.getByLabel(/^Type/).selectOption('quorum');
    await input('Message TTL').fill('0');
    await input('Maximum size').fill('2');
    await dialog.getByLabel(/^Overflow behavior/).selectOption('reject-publish');
    await dialog.getByLabel('Dead-letter routing key').fill('t.failed');
    await dialog.getByLabel('Delivery limit').fill('3');
    await dialog.getByLabel('Single active consumer').check();
    await addPair('argument', 'x-team', 'seven');
    await input('Type of argument 1').selectOption('Number');
    await submitInvalid('Create queue', 'The value of "x-team" is not a valid Number value.');
    await checkView(page, 'create queue');
    await input('Value of argument 1').fill('7');
    await submit('Create queue');
    await heading('t.jobs').waitFor();
    assert.deepEqual((await api('GET', 'queues/%2F/t.jobs')).arguments, {
      'x-queue-type': 'quorum', 'x-message-ttl': 0, 'x-max-length-bytes': 2 << 20, 'x-overflow': 'reject-publish',
      'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 't.failed', 'x-delivery-limit': 3,
      'x-single-active-consumer': true, 'x-team': 7,
    });
  },

  async 'a classic queue and a stream get their own arguments'() {
    const create = async (name, type, fill) => {
      await go(page, '#/queues');
      await button('Create queue').click();
      await input('Name').fill(name);
      await dialog.getByLabel(/^Type/).selectOption(type);
      for (const group of await dialog.locator('summary').all()) await group.click();
      await fill();
      await submit('Create queue');
      await heading(name).waitFor();
      return api('GET', `queues/%2F/${name}`);
    };
    const classic = await create('t.urgent', 'classic', async () => {
      await dialog.getByLabel('Maximum priority').fill('5');
      await dialog.getByLabel('Transient').check();
      await dialog.getByLabel('Auto-delete').check();
    });
    assert.deepEqual([classic.durable, classic.auto_delete, classic.arguments['x-max-priority']], [false, true, 5]);
    const stream = await create('t.log', 'stream', async () => {
      await dialog.getByLabel('Maximum age').fill('7D');
      await dialog.getByLabel(/^Replicas/).fill('2');
    });
    assert.deepEqual(stream.arguments, { 'x-queue-type': 'stream', 'x-max-age': '7D', 'x-initial-cluster-size': 2 });
    await choose('Share…');
    await input('Share with Kafka clients').check();
    await submit('Share');
    await main.getByRole('row', { name: 'Kafka as t.log' }).waitFor();
  },

  async 'channels are listed'() {
    await checkPage(page, '#/channels?sort=-prefetch_count');
    await main.getByRole('row', { name: /channel 1 guest .* 4,321/ }).getByRole('link').click();
    await heading('Clients').waitFor();
    await usable();
    await main.getByRole('link', { name: 'View channels of' }).click();
    await main.getByRole('cell', { name: '4,321' }).waitFor();
  },

  async 'the connections of a Kafka client are one row, and are closed together'() {
    const rows = main.getByRole('row', { name: 'topics-client' });
    await go(page, '#/connections?name=topics-client&each=1');
    await until('4 rows', async () => await rows.count() === 4);
    await checkPage(page, '#/connections?name=topics-client');
    assert.match(await rows.textContent(), /4 connections.*1, 2, 3/s);
    await rows.getByRole('button', { name: 'Close' }).click();
    await submit('Close connections');
    await rows.waitFor({ state: 'hidden' });
  },

  async 'users are offered only the actions that their permissions allow'() {
    await api('PUT', 'users/t.viewer', { password: 'secret', tags: 'monitoring' });
    const permit = (configure, write, read) => api('PUT', 'permissions/%2F/t.viewer', { configure, write, read });
    await permit('', '', '');
    await login(page, 't.viewer', 'secret');
    try {
      for (const address of ['#/queues', '#/queues/%2F/t.jobs', '#/topics/t.orders', '#/topics/t.orders?view=settings',
        '#/exchanges', '#/exchanges/%2F/amq.topic', '#/shared']) {
        assert.deepEqual(await offered(address), [], address);
      }
      await go(page, '#/topics/t.orders');
      assert.equal(await main.locator('a[href*="view=messages"]').count(), 0);
      await permit('^other', '^amq\\.default$', '');
      assert.deepEqual(await offered('#/queues'), ['Create queue']);
      assert.deepEqual(await offered('#/queues/%2F/t.jobs'), ['Publish']);
    } finally {
      await login(page);
    }
  },

  async 'a topic is deleted after its name is typed'() {
    await go(page, '#/topics/t.orders');
    await choose('Delete topic…');
    assert.ok(await dialog.getByRole('button', { name: 'Delete topic' }).isDisabled());
    await dialog.getByLabel('to confirm').fill('t.orders');
    await submit('Delete topic');
    await heading('Queues and topics').waitFor();
    await assert.rejects(describe('kafka', 't.orders'), /404/);
  },
});
