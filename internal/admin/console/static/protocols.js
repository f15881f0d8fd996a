// The protocols that this node serves, as it describes them in the page (see console.go).

/**
 * @typedef {object} Description
 * @property {string} id
 * @property {string} product
 * @property {boolean} vhosts
 * @property {boolean} topics
 * @property {boolean} resets_idle
 * @property {{ mode: string, title: string, help: string }[]} [modes]
 * @property {Record<string, string>} listeners
 * @property {boolean} shared
 * @property {string} [tag_header]
 * @property {string} [groups_endpoint]
 * @property {string} [brokers_endpoint]
 * @property {any} [topic_forms] see protocol.TopicForms
 */

/** @type {Description[]} */
const all = JSON.parse(globalThis.document?.documentElement.dataset.protocols ?? '[]');

/** @type {Record<string, Description>} */
export const descriptions = Object.fromEntries(all.map(d => [d.id, d]));

/** @type {Record<string, string>} The product name of each protocol. */
export const protocols = Object.fromEntries(all.map(d => [d.id, d.product]));

/** @type {Record<string, string>} The title of each listener, by its key in a node's addresses. */
export const listeners = Object.assign({}, ...all.map(d => d.listeners));

/** @type {string | undefined} The protocol whose queues belong to virtual hosts. */
export const queueProtocol = all.find(d => d.vhosts)?.id;

/** @type {string[]} The protocols with topics and groups. The first is the default in addresses. */
export const topicProtocols = all.filter(d => d.topics).map(d => d.id);

/**
 * Returns a protocol's term for a part of a topic. A topic that is stored by named brokers consists of queues.
 * @param {string} protocol
 */
export const partitionTerm = protocol => (descriptions[protocol]?.brokers_endpoint ? 'Queue' : 'Partition');
