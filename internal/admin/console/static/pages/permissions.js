// @ts-check
// Permissions in virtual hosts, as the pages of users and of virtual hosts show them.
import { html } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { userNames, vhostNames } from './names.js';

/** @typedef {Record<string, string>} Permission user, vhost, and the patterns configure, write and read */

const code = (/** @type {string} */ text) => html`<code>${text || '–'}</code>`;

const patterns = [
  { name: 'configure', label: 'Configure', help: 'The queues and exchanges that the user can create and delete.' },
  { name: 'write', label: 'Write', help: 'The resources that the user can publish to.' },
  { name: 'read', label: 'Read', help: 'The resources that the user can consume from or use as the source of a binding.' },
];

/** @param {Permission} p */
const pathOf = p => `permissions/${part(p.vhost)}/${part(p.user)}`;

/** @param {Permission} [p] */
const patternsOf = p => Object.fromEntries(patterns.map(({ name }) => [name, p?.[name] ?? '']));

/**
 * Opens the form for permissions. If the user enters a name that has some already, the form shows those.
 * @param {Permission[]} rows the existing permissions
 * @param {Permission} fixed the user, the virtual host, or both
 */
function edit(rows, fixed) {
  const existing = (/** @type {Permission} */ values) => rows.find(p => pathOf(p) === pathOf({ ...values, ...fixed }));
  let shown = existing({ user: '', vhost: '/' });
  function changed(/** @type {Permission} */ values) {
    if (existing(values) === shown) return;
    shown = existing(values);
    Object.assign(values, patternsOf(shown));
  }
  return ask({
    title: fixed.user && fixed.vhost ? `Edit permissions for ${fixed.user} in ${fixed.vhost}` : 'Add permissions', action: 'Save',
    text: html`<p>Each permission is a regular expression for names. <code>.*</code> allows all names, and an empty field allows none.</p>`,
    fields: [
      !fixed.user && { name: 'user', label: 'User', required: true, changed, suggest: values => userNames(values.user) },
      !fixed.vhost && { name: 'vhost', label: 'Virtual host', required: true, value: '/', changed, suggest: values => vhostNames(values.vhost) },
      ...patterns.map(field => ({ ...field, value: shown?.[field.name], placeholder: 'None' })),
    ],
    requests: values => ({ method: 'PUT', path: `${pathOf({ ...values, ...fixed })}?mode=${shown ? 'alter' : 'create'}`, body: patternsOf(values) }),
    done: 'Saved the permissions.',
  });
}

/** @param {Permission} p */
const remove = p => ask({
  title: `Remove permissions for ${p.user} in ${p.vhost}`, action: 'Remove',
  text: 'The user will lose access to this virtual host.',
  requests: () => ({ method: 'DELETE', path: pathOf(p) }),
  done: 'Removed the permissions.',
});

/**
 * Returns the section with the permissions of one user in all virtual hosts, or of all users in one.
 * @param {any} page
 * @param {Permission[]} rows
 * @param {Permission} owner has either user or vhost
 */
export function permissions(page, rows, owner) {
  const other = owner.user ? 'vhost' : 'user';
  const nameCell = (/** @type {Permission} */ p) => html`<a href=${to(other + 's', p[other])}>${p[other]}</a>
    ${patterns.map(({ name, label }) => html`<span class="narrow"><small>${label}</small> ${code(p[name])}</span>`)}`;
  const buttons = (/** @type {Permission} */ p) => html`<div class="buttons">
    <button type="button" class="quiet" aria-label=${`Edit permissions: ${p[other]}`}
      @click=${() => edit(rows, { user: p.user, vhost: p.vhost })}>Edit</button>
    <button type="button" class="quiet" aria-label=${`Remove permissions: ${p[other]}`} @click=${() => remove(p)}>Remove</button></div>`;
  return section('Permissions', table(page, {
    caption: 'Permissions', rows, key: p => p[other],
    empty: owner.user ? 'This user does not have access to any virtual host.' : 'No users have access to this virtual host.',
    columns: [
      { name: owner.user ? 'Virtual host' : 'User', cell: nameCell },
      ...patterns.map(({ name, label }) => ({ name: label, wide: true, cell: (/** @type {Permission} */ p) => code(p[name]) })),
      { name: '', number: true, cell: buttons },
    ],
  }), html`<button type="button" @click=${() => edit(rows, owner)}>Add permissions</button>`);
}
