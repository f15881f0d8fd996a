// @ts-check
// The limits of users and virtual hosts: connections, channels and queues.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { count } from '../text.js';
import { userNames, vhostNames } from './names.js';

/** @typedef {{ owner: string, name: string, value: number }} Limit */
/** @typedef {'user'|'vhost'} Kind */

export const title = 'Limits';

export const load = get => Promise.all([get('vhost-limits'), get('user-limits')]);

/** @type {Record<string, string>} */
const labels = { 'max-connections': 'Connections', 'max-channels': 'Channels', 'max-queues': 'Queues' };

const kinds = {
  user: { label: 'User', limits: ['max-connections', 'max-channels'], names: userNames },
  vhost: { label: 'Virtual host', limits: ['max-connections', 'max-queues'], names: vhostNames },
};

export const view = ([hosts, users], page) => html`
  <div class="head"><h1 tabindex="-1">Limits</h1></div>
  ${adminTabs(page)}
  ${limits(page, 'vhost', hosts)}
  ${limits(page, 'user', users)}`;

/**
 * @param {Kind} kind
 * @param {Record<string, any>} limit
 */
const pathOf = (kind, limit) => `${kind}-limits/${part(limit.owner)}/${limit.name}`;

/**
 * Adds a limit, or changes one that has a value.
 * @param {Kind} kind
 * @param {Partial<Limit>} limit
 */
function edit(kind, limit) {
  const { label, limits: choices, names } = kinds[kind];
  return ask({
    title: limit.name ? `Edit ${limit.name} for ${limit.owner}` : `Add a ${label.toLowerCase()} limit`, action: 'Save',
    fields: [
      !limit.owner && { name: 'owner', label, required: true, suggest: values => names(values.owner) },
      !limit.name && { name: 'name', label: 'Limit', options: choices.map(name => [name, labels[name]]) },
      { name: 'value', label: 'Maximum', type: 'number', min: 0, required: true, value: limit.value },
    ],
    requests: values => ({
      method: 'PUT', path: `${pathOf(kind, { ...limit, ...values })}?mode=${limit.name ? 'alter' : 'create'}`, body: { value: Number(values.value) },
    }),
    done: 'Saved the limit.',
  });
}

/**
 * @param {Kind} kind
 * @param {Limit} limit
 */
const remove = (kind, limit) => ask({
  title: `Remove ${limit.name} for ${limit.owner}`, action: 'Remove',
  requests: () => ({ method: 'DELETE', path: pathOf(kind, limit) }),
  done: 'Removed the limit.',
});

/**
 * Returns the section with the limits of users or virtual hosts.
 * @param {any} page
 * @param {Kind} kind
 * @param {{ user?: string, vhost?: string, value: Record<string, number> }[]} list
 * @param {string} [owner] the only user or virtual host, on its own page
 */
export function limits(page, kind, list, owner) {
  const rows = list.flatMap(entry => Object.entries(entry.value).map(([name, value]) => ({ owner: entry[kind] ?? '', name, value })));
  const { label } = kinds[kind];
  const editable = page.may('administrator');
  const ownerCell = (/** @type {Limit} */ r) => (editable || kind === 'vhost' ? html`<a href=${to(kind + 's', r.owner)}>${r.owner}</a>` : r.owner);
  const buttons = (/** @type {Limit} */ r) => html`<div class="buttons">
    <button type="button" class="quiet" aria-label=${`Edit ${r.name} for ${r.owner}`} @click=${() => edit(kind, r)}>Edit</button>
    <button type="button" class="quiet" aria-label=${`Remove ${r.name} for ${r.owner}`} @click=${() => remove(kind, r)}>Remove</button></div>`;
  return section(owner ? 'Limits' : `${label} limits`, table(page, {
    caption: `${label} limits`, rows, key: r => r.owner + '\n' + r.name, empty: 'No limits are set.',
    columns: [
      ...owner ? [] : [{ name: label, cell: ownerCell }],
      { name: 'Limit', cell: r => labels[r.name] ?? r.name },
      { name: 'Maximum', number: true, cell: r => count(r.value) },
      ...editable ? [{ name: '', number: true, cell: buttons }] : [],
    ],
  }), editable ? html`<button type="button" @click=${() => edit(kind, { owner })}>Add ${label.toLowerCase()} limit</button>` : nothing);
}
