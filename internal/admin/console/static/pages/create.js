// The dialog that makes a queue.
import { get, maybe, part, put } from '../api.js';
import { ask } from '../dialog.js';
import { to } from '../route.js';

const types = [['quorum', 'Quorum queue'], ['classic', 'Classic queue'], ['stream', 'Stream']];
const about = { quorum: 'Replicated across nodes. With three replicas, it tolerates one node failure.', classic: 'One replica on one node.',
  stream: 'An append-only log. Consumers can start at any offset, and reading does not remove messages.' };
const plain = v => v.type !== 'stream';

/** The arguments that clients would declare the queue with. */
const declared = v => Object.fromEntries(Object.entries({
  'x-queue-type': v.type,
  'x-max-length': plain(v) && v.length && Number(v.length),
  'x-message-ttl': plain(v) && v.ttl && Number(v.ttl) * 1000,
  'x-dead-letter-exchange': plain(v) && v.dead ? '' : false,
  'x-dead-letter-routing-key': plain(v) && v.dead,
  'x-max-age': v.type === 'stream' && v.age,
}).filter(([, value]) => value !== false && value !== undefined && (value !== '' || v.dead)));

export async function newQueue() {
  const hosts = (await maybe(get('vhosts?page=1&page_size=500&columns=name')))?.items?.map(h => h.name) ?? ['/'];
  const made = await ask({
    title: 'Create a queue', action: 'Create queue',
    fields: [
      { name: 'name', label: 'Name', required: true },
      hosts.length > 1 && { name: 'vhost', label: 'Virtual host', options: hosts, value: hosts.includes('/') ? '/' : hosts[0] },
      { name: 'type', label: 'Type', options: types, value: 'quorum', help: v => about[v.type] },
      { name: 'length', label: 'Maximum length', type: 'number', min: 1, help: 'Number of messages. Leave empty for no limit.', when: plain },
      { name: 'ttl', label: 'Message TTL (seconds)', type: 'number', min: 1, help: 'Leave empty for no expiration.', when: plain },
      { name: 'dead', label: 'Dead-letter queue', help: 'Receives expired and rejected messages. Leave empty to discard them.', when: plain },
      { name: 'age', label: 'Maximum age', placeholder: '7D', help: 'A number followed by Y, M, D, h, m or s. Leave empty for no limit.', when: v => !plain(v) },
    ].filter(Boolean),
    run: async v => {
      const vhost = v.vhost ?? hosts[0];
      const path = `queues/${part(vhost)}/${part(v.name)}`;
      if (await maybe(get(path))) throw new Error(`Queue "${v.name}" already exists.`);
      await put(path, { durable: true, auto_delete: false, arguments: declared(v) });
      return to('queues', vhost, v.name);
    },
  });
  if (made) location.hash = made;
}
