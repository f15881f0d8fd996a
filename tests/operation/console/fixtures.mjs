// Creates objects through the API, for the stories about forms.
import { api, until } from './browser.mjs';

export const fullAccess = { configure: '.*', write: '.*', read: '.*' };

/** Publishes messages to a queue or topic. */
export const publish = (protocol, name, n) =>
  Promise.all(Array.from({ length: n }, () => api('POST', 'trine/v1/messages', { protocol, name, body: 'x' })));

/** Returns the number of ready messages in a queue. */
export const ready = async name => (await api('GET', `queues/%2F/${name}`)).messages_ready;

/** Creates a quorum queue with messages. */
export async function queue(name, messages = 0, args = {}) {
  await api('PUT', `queues/%2F/${name}`, { durable: true, arguments: { 'x-queue-type': 'quorum', ...args } });
  await publish('amqp', name, messages);
}

/** Creates a Kafka topic with one partition and messages. */
export async function topic(name, messages = 0) {
  await api('POST', 'trine/v1/topics', { name, partitions: 1 });
  await publish('kafka', name, messages);
}

/** Creates a Kafka topic with five messages, and a group of the same name that has read three of them. */
export async function group(name) {
  await topic(name, 5);
  const target = `?protocol=kafka&name=${name}`;
  const cursors = await api('POST', 'trine/v1/bulk/seek' + target, { group: name, from: { offset: 3 } });
  await api('POST', 'trine/v1/bulk/commit' + target, { group: name, cursors });
  await until('the group is listed', () => offset(name).catch(() => false));
}

/** Returns the offset of a group from `group`. */
export const offset = async name => (await api('GET', `trine/v1/group?protocol=kafka&name=${name}`)).partitions[0].offset;

/** Creates a user with the password "secret", and with permissions in a virtual host. */
export async function user(name, tags = '', permissions = { configure: '^a', write: '^b', read: '^c' }, vhost = '/') {
  await api('PUT', `users/${name}?mode=create`, { password: 'secret', tags, permissions: [{ vhost, ...permissions }] });
}
