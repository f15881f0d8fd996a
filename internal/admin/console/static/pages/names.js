// @ts-check
// Fields for the names of new objects, and suggestions for the names of existing ones.
import { get, maybe, part } from '../api.js';
import { ask as query } from '../route.js';

/** @import { Field } from '../field.js' */

const suggestionsMax = 50;

/** @param {{ items: { name: string }[] }} list */
const namesOf = list => list.items.map(item => item.name).filter(Boolean);

/**
 * Returns the names that contain a text, from a list of RabbitMQ's API.
 * @param {string} path
 * @param {string} text
 */
const find = (path, text) => get(path + query({ page: 1, page_size: suggestionsMax, columns: 'name', name: text })).then(namesOf);

export const userNames = (/** @type {string} */ text) => find('users', text);
export const vhostNames = (/** @type {string} */ text) => find('vhosts', text);
export const queueNames = (/** @type {string} */ vhost, /** @type {string} */ text) => find(`queues/${part(vhost)}`, text);
export const exchangeNames = (/** @type {string} */ vhost, /** @type {string} */ text) => find(`exchanges/${part(vhost)}`, text);

export const topicNames = (/** @type {string} */ text) =>
  get('trine/v1/objects' + query({ kind: 'topic', name: text, page_size: suggestionsMax })).then(namesOf);

export const groupNames = (/** @type {string} */ text) =>
  get('trine/v1/groups' + query({ name: text, page_size: suggestionsMax })).then(namesOf);

/** Returns all virtual hosts that the user can see. */
export const hostNames = async () => namesOf({ items: await maybe(get('vhosts?columns=name')) ?? [{ name: '/' }] });

/** @type {Field} The name of a new object. */
export const nameField = { name: 'name', label: 'Name', required: true, isName: true };

/**
 * Returns the field for the virtual host of a new object.
 * @param {string[]} hosts
 * @returns {Field}
 */
export const vhostField = (hosts, preferred = '/') => ({ name: 'vhost', label: 'Virtual host', options: hosts, value: preferred, required: true });
