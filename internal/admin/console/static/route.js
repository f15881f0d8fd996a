// Addresses are fragments, as RabbitMQ's are: #/queues/%2F/orders?sort=-waiting
// A route is { page: 'queues', args: ['/', 'orders'], query: { sort: '-waiting' } }.
import { queueProtocol, topicProtocols } from './protocols.js';

const decode = part => {
  try { return decodeURIComponent(part); } catch { return part; }
};

export function parse(fragment) {
  const [path, query = ''] = fragment.replace(/^#?\/?/, '').split(/\?(.*)/s);
  const [page = '', ...args] = path.split('/').map(decode);
  while (args.at(-1) === '') args.pop();
  return { page, args, query: Object.fromEntries(new URLSearchParams(query)) };
}

/** The address of a page: to('queues', '/', 'orders') or to('queues', { sort: 'name' }). */
export function to(...parts) {
  const query = typeof parts.at(-1) === 'object' ? parts.pop() : {};
  return '#/' + parts.map(encodeURIComponent).join('/') + ask(query);
}

/** A query string of what has a value: ask({ page: 2, name: '' }) is '?page=2'. */
export function ask(query) {
  const given = Object.entries(query).filter(([, v]) => v !== undefined && v !== null && v !== '' && v !== false);
  const text = new URLSearchParams(given.map(([k, v]) => [k, String(v)])).toString();
  return text && '?' + text;
}

/** The page of a queue, stream or topic of any protocol. */
export function toObject(o) {
  if (o.protocol === queueProtocol) return to('queues', o.vhost, o.name);
  return to('topics', o.name, o.protocol === topicProtocols[0] ? {} : { protocol: o.protocol });
}

/** Returns the page of the client that has a connection. */
export const toClient = c => to('clients', c.node, c.id);

export const toGroup = g => to('groups', g.name, g.protocol === topicProtocols[0] ? {} : { protocol: g.protocol });

/** How RabbitMQ's API is asked for a page of a list: its names for the same. */
export const rabbit = ({ sort = 'name', page = 1, name }, more) => ask({ page, page_size: 100, name,
  sort: sort.replace(/^-/, ''), sort_reverse: sort.startsWith('-') && 'true', ...more });
