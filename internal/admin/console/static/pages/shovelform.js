// @ts-check
// The dialog that creates or edits a shovel.
import { get, part } from '../api.js';
import { ask } from '../dialog.js';
import { exchangeNames, hostNames, nameField, queueNames, vhostField } from './names.js';

/** @import { Field, Values } from '../field.js' */
/** @typedef {Record<string, any>} Definition the value of a shovel's parameter */

const sides = ['src', 'dest'];
const targetKeys = ['queue', 'exchange', 'exchange-key'];

const ackModes = [['on-confirm', 'After the destination confirms (no loss)'],
  ['on-publish', 'After sending (may lose messages)'], ['no-ack', 'On delivery (may lose messages)']];

/**
 * Returns the virtual host of a URI for this cluster, or undefined for another broker.
 * @param {string} uri
 */
export function localVHost(uri) {
  const local = /^amqps?:\/\/(?:\/(.*))?$/.exec(uri);
  return local ? decodeURIComponent(local[1] ?? '/') : undefined;
}

/**
 * Returns the form's values for a definition.
 * @param {Definition} definition
 * @param {boolean} hasCredentials whether its URIs are complete. Only administrators receive their credentials.
 */
function valuesOf(definition, hasCredentials) {
  /** @type {Values} */
  const values = {
    'ack-mode': definition['ack-mode'] ?? 'on-confirm',
    once: (definition['src-delete-after'] ?? definition['delete-after']) === 'queue-length',
    headers: Boolean(definition['dest-add-forward-headers'] ?? definition['add-forward-headers']),
  };
  for (const side of sides) {
    const uris = [definition[`${side}-uri`] ?? []].flat();
    values[`${side}-uri`] = hasCredentials || uris.every(localVHost) ? uris.join('\n') : '';
    values[`${side}-type`] = uris.length && !definition[`${side}-queue`] ? 'exchange' : 'queue';
    for (const key of targetKeys) values[`${side}-${key}`] = definition[`${side}-${key}`] ?? '';
  }
  return values;
}

/**
 * Returns a definition with the values that the user has changed. It keeps the settings that the form lacks.
 * @param {Definition} old
 * @param {Values} initial
 * @param {Values} values
 * @param {string} vhost
 */
function definitionOf(old, initial, values, vhost) {
  const definition = { ...old };
  const changed = (/** @type {string} */ name) => values[name] !== initial[name];
  const once = values.once && values['src-type'] === 'queue';
  if (once !== initial.once) definition['src-delete-after'] = once ? 'queue-length' : 'never';
  if (changed('ack-mode')) definition['ack-mode'] = values['ack-mode'];
  if (changed('headers')) definition['dest-add-forward-headers'] = values.headers;
  for (const side of sides) {
    const uris = values[`${side}-uri`].split(/\s+/).filter(Boolean);
    if (changed(`${side}-uri`) || !uris.length) definition[`${side}-uri`] = uris.length > 1 ? uris : uris[0] ?? `amqp:///${part(vhost)}`;
    for (const key of targetKeys.filter(k => changed(`${side}-${k}`) || changed(`${side}-type`))) {
      definition[`${side}-${key}`] = (key.startsWith(values[`${side}-type`]) && values[`${side}-${key}`]) || undefined;
    }
  }
  return definition;
}

/**
 * Returns the fields for the source or the destination.
 * @param {string} side
 * @param {string} label
 * @param {string} [vhost] that of an existing shovel
 * @returns {Field[]}
 */
function endFields(side, label, vhost) {
  const is = (/** @type {string} */ type) => (/** @type {Values} */ values) => values[`${side}-type`] === type;
  const suggest = (/** @type {typeof queueNames} */ names, /** @type {string} */ key) => async (/** @type {Values} */ values) => {
    const local = values[`${side}-uri`] ? localVHost(values[`${side}-uri`]) : vhost ?? values.vhost;
    return local ? names(local, values[`${side}-${key}`]) : [];
  };
  return [
    { name: `${side}-uri`, label: `${label} URI`, rows: 1, placeholder: 'amqps://user:password@host/vhost', required: Boolean(vhost),
      help: vhost ? 'A URI without a host refers to this cluster.' : 'Leave it empty for this cluster.' },
    { name: `${side}-type`, label: `${label} type`, options: [['queue', 'Queue'], ['exchange', 'Exchange']] },
    { name: `${side}-queue`, label: `${label} queue`, required: true, isName: !vhost, suggest: suggest(queueNames, 'queue'), when: is('queue') },
    { name: `${side}-exchange`, label: `${label} exchange`, required: side === 'src', isName: !vhost, suggest: suggest(exchangeNames, 'exchange'),
      when: is('exchange'), help: side === 'dest' && 'Leave it empty to keep the exchange of each message.' },
    { name: `${side}-exchange-key`, label: side === 'src' ? 'Binding key' : 'Routing key', when: is('exchange') },
  ];
}

/**
 * Creates a shovel, or edits the given one.
 * @param {{ may: (tag: string) => boolean }} page
 * @param {{ vhost: string, name: string }} [shovel]
 */
export async function editShovel(page, shovel) {
  const pathOf = (/** @type {Values} */ s) => `parameters/shovel/${part(s.vhost)}/${part(s.name)}`;
  const old = shovel ? (await get(pathOf(shovel))).value : {};
  const initial = valuesOf(old, page.may('administrator'));
  /** @type {Field[]} */
  const settings = [
    ...endFields('src', 'Source', shovel?.vhost), ...endFields('dest', 'Destination', shovel?.vhost),
    { name: 'once', type: 'checkbox', label: 'Delete the shovel after it has moved the current messages',
      when: values => values['src-type'] === 'queue' },
    { name: 'ack-mode', label: 'Acknowledge at the source', options: ackModes, group: 'Advanced' },
    { name: 'headers', type: 'checkbox', label: 'Add the x-shovelled header', group: 'Advanced' },
  ];
  await ask({
    title: shovel ? `Edit shovel ${shovel.name}` : 'Create a shovel', action: shovel ? 'Save' : 'Create shovel', columns: true,
    fields: [...shovel ? [] : [nameField, vhostField(await hostNames())], ...settings.map(f => ({ ...f, value: initial[f.name] }))],
    requests: values => ({
      method: 'PUT', path: `${pathOf(shovel ?? values)}?mode=${shovel ? 'alter' : 'create'}`,
      body: { value: definitionOf(old, initial, values, (shovel ?? values).vhost) },
    }),
    done: (_, values) => `${shovel ? 'Updated' : 'Created'} shovel "${(shovel ?? values).name}".`,
  });
}
