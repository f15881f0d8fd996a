// All dialogs of the console, for dialogs.mjs. In each text, $ stands for the name of the objects that setup has created.
import assert from 'node:assert/strict';
import { api, cluster, home, login, until } from './browser.mjs';
import { fullAccess, group, queue, ready, topic, user } from './fixtures.mjs';

/**
 * @typedef {object} Dialog
 * @property {(name: string, page: object) => Promise<unknown>} [setup] is repeated with a new name after each change
 * @property {string} at the page's address
 * @property {string|RegExp|((page: object, name: string) => Promise<unknown>)} open the button or link
 * @property {Record<string, string|boolean>} [values] valid input, by the names of the fields; required if there are fields
 * @property {Record<string, string>} [existing] replaces some values for a second attempt, which must be refused
 * @property {boolean} [unplanned] it makes no administrative change, so it has no plan
 * @property {(name: string) => Promise<unknown>} [undo] for a dialog whose defaults are a valid request; it runs after each change
 * @property {boolean} [mayBeIdle] its plan can be empty
 * @property {(name: string, page: object) => Promise<unknown>} [cleanup]
 */

const queuePage = { setup: name => queue(name, 3), at: '#/queues/%2F/$' };
const topicPage = { setup: name => topic(name, 3), at: '#/topics/$' };
const userPage = { setup: name => user(name, 'monitoring,policymaker,billing'), at: '#/users/$' };
const vhostPage = { setup: name => api('PUT', `vhosts/${name}`, { description: 'A team', tags: 'a,b', default_queue_type: 'quorum' }), at: '#/vhosts/$' };
const exchangePage = { setup: name => api('PUT', `exchanges/%2F/${name}`, { type: 'topic' }), at: '#/exchanges/%2F/$' };

const policy = kind => name => api('PUT', `${kind}/%2F/${name}`, { pattern: `^${name}`, priority: 3, 'apply-to': 'queues',
  definition: { 'max-length': 9, ...kind === 'policies' && { 'dead-letter-exchange': '', 'dead-letter-routing-key': '404' } } });
const policyValues = { pattern: '^$.', definition: 'max-length: 5' };

async function limit(name) {
  await user(name);
  await api('PUT', `user-limits/${name}/max-channels`, { value: 5 });
}

async function binding(name) {
  await queue(name);
  await api('POST', `bindings/%2F/e/amq.topic/q/${name}`, { routing_key: 'a' });
}

async function deadLetters(name) {
  await queue(name);
  await queue(`${name}.origin`, 1, { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': name });
  await api('POST', `queues/%2F/${name}.origin/get`, { count: 1, ackmode: 'reject_requeue_false', encoding: 'auto' });
  await until('the dead letter', () => ready(name));
}

/** Creates a queue that waits for its leader on node 3, and kills that node. */
async function outage(name) {
  const stream = `?name=amqp/q/%252F/${name}`;
  await api('PUT', `queues/%2F/${name}`, { durable: true });
  await api('PATCH', 'trine/v1/streams' + stream, { mode: 'pair', copies: 2, min_in_sync: 1 });
  await until('node 3 leads', async () => {
    await api('POST', 'trine/v1/move' + stream, { nodes: [3, 1] }).catch(() => {}); // refused while the queue changes
    const [{ leader, members }] = await api('GET', 'trine/v1/streams' + stream);
    return leader === 3 && members.length === 2 && members.every(m => m.in_sync && m.node !== 2);
  });
  cluster('kill', 3);
  await until('the queue waits', async () => (await api('GET', 'trine/v1/overview')).waiting?.some(w => w.node));
}

async function shovel(name) {
  for (const suffix of ['.in', '.out', '.other']) await queue(name + suffix);
  await api('PUT', `parameters/shovel/%2F/${name}`, { value: { 'src-uri': 'amqp://', 'src-queue': `${name}.in`, 'dest-uri': 'amqp://',
    'dest-queue': `${name}.out`, 'src-prefetch-count': 7 } });
}

const upstream = name => api('PUT', `parameters/federation-upstream/%2F/${name}`, { value: { uri: 'amqp://127.0.0.1:1', 'ack-mode': 'on-confirm', expires: 9000 } });

/** Alters a list in the browser. Only an upgrade or a restore stops shovels and links. */
const pretend = (page, path, change) => page.route(`**/api/${path}`, async route => route.fulfill({ json: change(await (await route.fetch()).json()) }));
const stopPretending = (_, page) => page.unrouteAll({ behavior: 'wait' });

async function selectFile(page, label, buffer, button) {
  await page.getByLabel(label, { exact: true }).setInputFiles({ name: 'file', mimeType: 'application/octet-stream', buffer });
  await page.getByRole('button', { name: button, exact: true }).click();
}

async function restoreQueue(page, name) {
  const backup = await fetch(`${home}api/trine/v1/backup?queue=${name}`, { headers: { Authorization: 'Basic ' + btoa('guest:guest') } });
  await selectFile(page, 'Backup file', Buffer.from(await backup.arrayBuffer()), `Restore ${name}`);
}

const workers = async () => (await api('GET', 'trine/v1/clients?name=worker&fresh=true')).items;
let worker; // the connection that the dialog closes; dialogs_test.go then opens another one
const findWorker = async () => { [worker] = await workers(); };
const reconnected = () => until('another connection', async () => (await workers()).map(c => c.id !== worker.id).join() === 'true');

async function stopDrills() {
  const running = async () => (await api('GET', 'trine/v1/drills')).items.filter(d => d.state === 'running');
  assert.equal((await running()).length, 1);
  await api('DELETE', `trine/v1/drills/${(await running())[0].id}`);
  await until('the drill ends', async () => !(await running()).length);
}

async function drain(back) {
  assert.equal(Boolean((await api('GET', 'trine/v1/nodes')).find(n => n.node === 3).draining), back);
  await api('POST', 'trine/v1/nodes/drain', { node: 3, back });
}

/** @type {Record<string, Dialog>} The dialogs run in this order. */
export const dialogs = {
  'keyboard shortcuts': { at: '#/', open: page => page.keyboard.press('?'), unplanned: true },

  'create a queue': { at: '#/queues', open: 'Create queue', values: { name: '$', 'x-max-length': '5' }, existing: { 'x-max-length': '6' } },
  'publish to a queue': { ...queuePage, open: 'Publish', values: { body: 'hello' }, unplanned: true },
  'move messages': { ...queuePage, setup: name => Promise.all([queue(name, 3), queue(`${name}.to`)]), open: 'Move messages…', values: { to: '$.to' } },
  'return dead letters': { ...queuePage, setup: deadLetters, open: 'Return dead letters…' },
  'purge a queue': { ...queuePage, open: 'Delete messages…' },
  'delete a queue': { ...queuePage, open: 'Delete queue…' },
  'change the replication': { ...topicPage, open: 'Change replication…', values: { copies: '2', minimum: '1' } },
  'move replicas': { ...queuePage, open: 'Move replicas…', values: { first: '1', 2: false, 3: false } },
  'bind a queue': { ...queuePage, open: 'Bind to an exchange', values: { source: 'amq.topic', key: 'a.*' } },
  'unbind': { ...queuePage, setup: binding, open: 'Unbind' },

  'create an exchange': { at: '#/exchanges', open: 'Create exchange', values: { name: '$', alternate: 'amq.fanout' }, existing: { type: 'topic' } },
  'publish to an exchange': { at: '#/exchanges/%2F/amq.topic', setup: binding, open: 'Publish', values: { key: 'a', body: 'hello' }, unplanned: true },
  'bind an exchange': { ...exchangePage, open: 'Add binding', values: { destination_type: 'exchange', destination: 'amq.fanout', key: 'a' } },
  'delete an exchange': { ...exchangePage, open: 'Delete exchange…' },

  'create a topic': { at: '#/queues', open: 'Create topic', values: { name: '$', 'kafka/partitions': '2' }, existing: { 'kafka/partitions': '3' } },
  'add partitions': { ...topicPage, open: 'Add partitions…', values: { partitions: '2' } },
  'edit a setting': { ...topicPage, at: '#/topics/$?view=settings', open: 'Edit retention.ms', values: { value: '86400000' } },
  'share a topic': { ...topicPage, open: 'Share…', values: { 'with-rocketmq': true, 'as-rocketmq': '$_shared' } },
  'unshare a topic': { ...topicPage, setup: name => topic(name).then(() => api('POST', `trine/v1/shared?name=kafka/${name}`, { with: ['rocketmq'] })),
    open: 'Unshare $ from RocketMQ' },
  'delete a topic': { ...topicPage, open: 'Delete topic…' },

  'create a group': { at: '#/groups', open: 'Create RocketMQ group', values: { name: '$', retryMaxTimes: '3' }, existing: { retryMaxTimes: '4' } },
  'reset offsets': { setup: group, at: '#/groups/$', open: 'Reset offsets', values: { to: 'offset', offset: '1' } },
  'delete a group': { setup: group, at: '#/groups/$', open: 'Delete group…' },
  'show a transaction': { at: '#/transactions', open: /^Details of/, unplanned: true },
  'abort a transaction': { at: '#/transactions', open: /^Abort/ },

  'create a user': { at: '#/users', open: 'Create user', values: { name: '$', password: 'secret', vhost: '/' }, existing: { password: 'other' } },
  'change a password': { ...userPage, open: 'Change password', values: { password: 'other' } },
  'edit tags': { ...userPage, open: 'Edit tags', values: { 'tag-0': true } },
  'edit permissions': { ...userPage, open: 'Edit permissions: /', values: { read: '^d' } },
  'add permissions': { ...userPage, at: '#/vhosts/%2F', open: 'Add permissions', values: { user: '$', read: '^d' } },
  'remove permissions': { ...userPage, open: 'Remove permissions: /' },
  'block a user': { ...userPage, at: '#/users', open: 'Block user', values: { name: '$' } },
  'unblock a user': { setup: name => api('PUT', `trine/v1/blocked-users/${name}`), at: '#/users', open: 'Unblock $' },
  'delete a user': { ...userPage, open: 'Delete user…' },
  'add a limit': { ...userPage, at: '#/limits', open: 'Add user limit', values: { owner: '$', value: '5' }, existing: { value: '6' } },
  'add a topic limit': { at: '#/limits', open: 'Add topic limit', values: { owner: '$*', name: 'max-bytes', value: '5' }, existing: { value: '6' } },
  'edit a limit': { setup: limit, at: '#/limits', open: 'Edit max-channels for $', values: { value: '6' } },
  'remove a limit': { setup: limit, at: '#/limits', open: 'Remove max-channels for $' },
  'add an access rule': { ...userPage, at: '#/acls', open: 'Add rule', values: { user: '$', role: 'consumer', topic: 'orders', group: 'billing', host: '10.0.0.1' } },
  'check access': { at: '#/acls', open: 'Check access', values: { user: 'guest', topic: 'orders' }, unplanned: true },
  'delete an access rule': { setup: name => api('POST', 'trine/v1/acls', { effect: 'allow', user: [name], topic: ['a'], operation: ['read'] }),
    at: '#/acls?name=$', open: /^Delete rule/ },

  'create a virtual host': { at: '#/vhosts', open: 'Create virtual host', values: { name: '$', description: 'A team' }, existing: { description: 'Other' } },
  'edit a virtual host': { ...vhostPage, open: 'Edit', values: { description: 'Another team' } },
  'delete a virtual host': { ...vhostPage, open: 'Delete virtual host…' },
  'create a policy': { at: '#/policies', open: 'Create policy', values: { name: '$', ...policyValues }, existing: { definition: 'max-length: 1' } },
  'edit a policy': { setup: policy('policies'), at: '#/policies/%2F/$', open: 'Edit', values: policyValues },
  'edit an operator policy': { setup: policy('operator-policies'), at: '#/policies/%2F/$?operator=true', open: 'Edit', values: policyValues },
  'delete a policy': { setup: policy('policies'), at: '#/policies/%2F/$', open: 'Delete policy…' },

  'create a shovel': { setup: name => Promise.all([queue(`${name}.in`), queue(`${name}.out`)]), at: '#/shovels', open: 'Create shovel',
    values: { name: '$', 'src-queue': '$.in', 'dest-queue': '$.out' }, existing: { 'dest-queue': 'other' } },
  'edit a shovel': { setup: shovel, at: '#/shovels', open: 'Edit $', values: { 'dest-queue': '$.other' } },
  'show a shovel': { setup: shovel, at: '#/shovels', open: 'Details $', unplanned: true },
  'start a shovel': { at: '#/shovels', open: 'Start $', cleanup: stopPretending, async setup(name, page) {
    await shovel(name);
    await until('the shovel runs', async () => (await api('GET', 'shovels')).some(s => s.name === name && s.state === 'running'));
    await pretend(page, 'shovels', list => list.map(s => ({ ...s, trine_state: 'stopped' })));
  } },
  'delete a shovel': { setup: shovel, at: '#/shovels', open: 'Delete $' },
  'create an upstream': { at: '#/federation', open: 'Create upstream', values: { name: '$', uri: 'amqp://127.0.0.1:1' }, existing: { uri: 'amqp://127.0.0.1:2' } },
  'edit an upstream': { setup: upstream, at: '#/federation', open: 'Edit upstream $', values: { 'prefetch-count': '5' } },
  'start an upstream': { at: '#/federation', open: 'Start upstream $', cleanup: stopPretending, async setup(name, page) {
    await upstream(name);
    await pretend(page, 'federation-links', () => [{ id: '1', vhost: '/', upstream: name, type: 'queue', queue: name, status: 'shutdown' }]);
  } },
  'delete an upstream': { setup: upstream, at: '#/federation', open: 'Delete upstream $' },
  'create an upstream set': { setup: upstream, at: '#/federation', open: 'Create set', values: { name: '$', members: '$' }, existing: { members: 'other' } },

  'import definitions': { at: '#/definitions', open: (page, name) => selectFile(page, 'File', Buffer.from(JSON.stringify({
    users: [{ name, password: 'secret' }], permissions: [{ user: name, vhost: '/', ...fullAccess }] })), 'Preview changes') },
  'download a backup': { ...queuePage, at: '#/backups', open: 'Download backup…', values: { scope: 'some', queue: '$' }, unplanned: true },
  'restore a backup': { ...queuePage, at: '#/backups', open: restoreQueue, values: { as: '$.restored' },
    cleanup: name => until('the queue is restored', () => api('GET', `queues/%2F/${name}.restored`).catch(() => false)) },

  'show a retained message': { at: '#/retained', open: /^View message/, unplanned: true },
  'delete a retained message': { at: '#/retained', open: /^Delete message/ },
  'show an MQTT session': { at: '#/sessions', open: 'Details of sensor', unplanned: true },
  'delete an MQTT session': { at: '#/sessions', open: 'Delete session sensor' },
  'close a connection': { at: '#/connections?name=worker', open: /^Close connection/, values: { reason: 'Maintenance' },
    undo: reconnected, setup: findWorker },

  'change your own password': { at: '#/', open: 'Change password…', values: { current: 'secret', password: 'other', repeated: 'other' },
    setup: (name, page) => user(name, 'management').then(() => login(page, name, 'secret')), cleanup: (_, page) => login(page) },

  // These keep changing the cluster in the background.
  'change the mode of a broker': { at: '#/brokers/broker-1', open: 'Change mode', values: { mode: 'sync' } },
  'pause a link': { setup: name => api('POST', 'trine/v1/links', { name, kind: 'kafka', from: [process.env.LINK_SOURCE], topics: ['none'] }),
    at: '#/links/$', open: 'Pause' },
  'run a drill': { ...queuePage, open: 'Run drill', values: { fault: 'handover' }, undo: stopDrills },
  'rebalance leaders': { at: '#/nodes', open: 'Rebalance leaders', mayBeIdle: true },
  'drain a node': { at: '#/nodes/3', open: 'Drain', values: { fewer: false }, undo: () => drain(true) },
  'cancel a drain': { setup: () => drain(false), at: '#/nodes/3', open: 'Cancel drain' },
  'elect a leader': { setup: outage, at: '#/', open: /^Elect the replica/ },
  'remove a node': { at: '#/nodes/3', open: 'Remove node…', values: { force: true } },
};
