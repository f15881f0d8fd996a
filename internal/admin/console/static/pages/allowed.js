// What the access rules let the user do, so that pages offer only the actions that will be accepted.
import { descriptions } from '../protocols.js';
import { ask as query } from '../route.js';

/**
 * @typedef {object} Allowed
 * @property {string[]} operations on the resource: create, alter, delete, read, write, …
 * @property {string[]} cluster on the cluster
 * @property {string[]} [vhosts] without a name: where the user may create such a resource
 */

/**
 * Returns what the user may do with a resource or, without a name, with any resource of a type.
 * @param {(path: string) => Promise<any>} get
 * @param {{ type: 'queue'|'exchange'|'group'|'transaction', vhost?: string, name?: string }} resource
 * @returns {Promise<Allowed>}
 */
export const loadAllowed = (get, resource) => get('trine/v1/allowed' + query(resource));

/**
 * Reports whether the user may perform an operation on a topic.
 * @param {Allowed} allowed
 * @param {string} protocol
 * @param {string} operation
 */
export function mayOnTopic(allowed, protocol, operation) {
  const inherited = descriptions[protocol]?.topic_forms?.cluster_wide && ['create', 'delete'].includes(operation);
  return allowed.operations.includes(operation) || Boolean(inherited && allowed.cluster.includes(operation));
}

/**
 * Returns which actions the user may perform on a queue, stream or topic.
 * @param {(path: string) => Promise<any>} get
 * @param {{ protocol: string, vhost?: string, name: string }} id
 * @returns {Promise<{ allowed: Allowed } & Record<string, boolean>>}
 */
export async function loadActions(get, { protocol, vhost, name }) {
  const [allowed, exchange] = await Promise.all([
    loadAllowed(get, { type: 'queue', vhost, name }),
    vhost && loadAllowed(get, { type: 'exchange', vhost, name: 'amq.default' }),
  ]);
  const may = operation => allowed.operations.includes(operation);
  const common = { allowed, browse: may('read'), administer: allowed.cluster.includes('alter') };
  if (!vhost) {
    return { ...common, publish: may('write'), purge: may('delete'), delete: mayOnTopic(allowed, protocol, 'delete') };
  }
  // Messages reach a queue through the default exchange, and RabbitMQ's "configure" permission is "create".
  const publish = exchange.operations.includes('write');
  return { ...common, publish, purge: may('read'), move: publish && may('read'), bind: may('write'), delete: may('create') };
}
