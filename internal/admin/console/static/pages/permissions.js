// Who may do what in which virtual host, as the pages of users and of virtual hosts show it.
import { html } from '../lit/lit-html.js';
import { part, put, remove } from '../api.js';
import { ask } from '../dialog.js';
import { section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';

const code = text => html`<code>${text || '–'}</code>`;
const columns = [['configure', 'Configure'], ['write', 'Write'], ['read', 'Read']];

const about = { configure: 'Regular expression for the queues and exchanges that the user can create and delete. Leave empty to allow none.',
  write: 'Regular expression for the resources that the user can publish to.',
  read: 'Regular expression for the resources that the user can consume from or use as the source of a binding.' };

/** Permissions of a user in all virtual hosts, or of all users in one: what is fixed is given. */
export function permissions(page, rows, { user, vhost }) {
  const other = user ? 'vhost' : 'user';
  const set = p => ask({
    title: p ? `Edit permissions for ${p.user} in ${p.vhost}` : 'Add permissions', action: 'Save',
    fields: [!p && { name: other, label: user ? 'Virtual host' : 'User', required: true, value: user ? '/' : '' },
      ...columns.map(([name, label]) => ({ name, label, value: p ? p[name] : '.*', help: about[name] }))].filter(Boolean),
    run: v => put(`permissions/${part(vhost ?? p?.vhost ?? v.vhost)}/${part(user ?? p?.user ?? v.user)}`,
      { configure: v.configure, write: v.write, read: v.read }),
  }).then(done => done !== undefined && page.refresh());
  const drop = p => ask({ title: `Remove permissions for ${p.user} in ${p.vhost}`, action: 'Remove', danger: true,
    text: 'The user will lose access to this virtual host.',
    run: () => remove(`permissions/${part(p.vhost)}/${part(p.user)}`) }).then(done => done !== undefined && page.refresh());
  return section('Permissions', table(page, {
    caption: 'Permissions', class: 'wrapping', rows, key: p => p[other],
    empty: user ? 'This user does not have access to any virtual host.' : 'No users have access to this virtual host.',
    columns: [
      { name: user ? 'Virtual host' : 'User', cell: p => html`<a href=${to(other + 's', p[other])}>${p[other]}</a>
        ${columns.map(([name, label]) => html`<span class="narrow"><small>${label}</small> ${code(p[name])}</span>`)}` },
      ...columns.map(([name, label]) => ({ name: label, wide: true, cell: p => code(p[name]) })),
      { name: '', number: true, cell: p => html`<div class="buttons"><button type="button" class="quiet" @click=${() => set(p)}>Edit</button>
        <button type="button" class="quiet" @click=${() => drop(p)}>Remove</button></div>` },
    ],
  }), html`<button type="button" @click=${() => set()}>Add</button>`);
}
