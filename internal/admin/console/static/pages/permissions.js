// Who may do what in which virtual host, as the pages of users and of virtual hosts show it.
import { html } from '../lit/lit-html.js';
import { part, put, remove } from '../api.js';
import { ask } from '../dialog.js';
import { section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';

const code = text => html`<code>${text || '–'}</code>`;
const columns = [['configure', 'Configure'], ['write', 'Write'], ['read', 'Read']];

const about = { configure: 'What it may create and delete: a regular expression over names of queues and exchanges. Empty: nothing.',
  write: 'Where it may publish, likewise.', read: 'What it may consume and bind from, likewise.' };

/** Permissions of a user in all virtual hosts, or of all users in one: what is fixed is given. */
export function permissions(page, rows, { user, vhost }) {
  const other = user ? 'vhost' : 'user';
  const set = p => ask({
    title: p ? `Permissions of ${p.user} in ${p.vhost}` : 'New permissions', action: 'Save',
    fields: [!p && { name: other, label: user ? 'Virtual host' : 'User', required: true, value: user ? '/' : '' },
      ...columns.map(([name, label]) => ({ name, label, value: p ? p[name] : '.*', help: about[name] }))].filter(Boolean),
    run: v => put(`permissions/${part(vhost ?? p?.vhost ?? v.vhost)}/${part(user ?? p?.user ?? v.user)}`,
      { configure: v.configure, write: v.write, read: v.read }),
  }).then(done => done !== undefined && page.refresh());
  const drop = p => ask({ title: `Remove the permissions of ${p.user} in ${p.vhost}`, action: 'Remove', danger: true,
    text: 'Its clients there are refused from then on.',
    run: () => remove(`permissions/${part(p.vhost)}/${part(p.user)}`) }).then(done => done !== undefined && page.refresh());
  return section('Permissions', table(page, {
    caption: 'Permissions', rows, key: p => p[other],
    empty: user ? 'This user may use no virtual host: its clients are refused.' : 'Nobody may use this virtual host.',
    columns: [
      { name: user ? 'Virtual host' : 'User', cell: p => html`<a href=${to(other + 's', p[other])}>${p[other]}</a>` },
      ...columns.map(([name, label]) => ({ name: label, cell: p => code(p[name]) })),
      { name: '', number: true, cell: p => html`<div class="buttons"><button type="button" class="quiet" @click=${() => set(p)}>Change</button>
        <button type="button" class="quiet" @click=${() => drop(p)}>Remove</button></div>` },
    ],
  }), html`<button type="button" @click=${() => set()}>Add</button>`);
}
