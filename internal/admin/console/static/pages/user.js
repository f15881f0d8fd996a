// One user: tags, password, permissions and access rules.
import { html, nothing } from '../lit/lit-html.js';
import { part, put, remove } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, label, menu, section } from '../parts.js';
import { ask as query, to } from '../route.js';
import { table } from '../table.js';
import { userRules } from './acls.js';
import { blockUser } from './blockedusers.js';
import { limits } from './limits.js';
import { permissions } from './permissions.js';
import { roles } from './users.js';

export const title = route => `User ${route.args[0]}`;

export async function load(get, { args: [name] }) {
  const path = `users/${part(name)}`;
  const [user, may, topics, rules] = await Promise.all([get(path), get(path + '/permissions'),
    get(path + '/topic-permissions'), get('trine/v1/acls/effective' + query({ user: 'User:' + name }))]);
  return { user, may, topics, rules: rules.items, path };
}

export function view({ user: u, may, topics, rules, path }, page) {
  const done = then => then.then(answer => answer !== undefined && page.refresh());
  const password = () => done(ask({ title: `Change password for ${u.name}`, action: 'Change password',
    text: 'Existing client connections stay open. The user will be logged out of the console.',
    fields: [{ name: 'password', label: 'Password', type: 'password', required: true, autocomplete: 'new-password' }],
    run: v => put(`${path}?only=password`, { password: v.password, tags: u.tags.join(',') }) }));
  const role = () => done(ask({ title: `Edit tags for ${u.name}`, action: 'Save',
    fields: [{ name: 'tag', label: 'Console access', options: roles, value: roles.findLast(([tag]) => u.tags.includes(tag))?.[0] ?? '' }],
    run: v => put(`${path}?only=tags&keep_password=true`,
      { password_hash: u.password_hash, hashing_algorithm: u.hashing_algorithm, tags: v.tag }) }));
  const drop = () => ask({ title: `Delete user ${u.name}`, action: 'Delete user', danger: true,
    text: 'Clients will not be able to log in as this user with any protocol.', run: () => remove(path),
  }).then(answer => { if (answer !== undefined) location.hash = to('users'); });
  return html`
    ${crumbs(['Users', '#/users'])}
    <div class="head"><h1 tabindex="-1">${u.name}</h1>${u.tags.map(label)}<div class="buttons">
      <button type="button" @click=${password}>Change password</button><button type="button" @click=${role}>Edit tags</button>
      ${u.name === page.me.name ? nothing : menu('More', [['Block user…', () => blockUser(page, u.name), true], ['Delete user…', drop, true]])}</div></div>
    ${permissions(page, may, { user: u.name })}
    ${topics.length ? section('Topic permissions', table(page, { caption: 'Topic permissions', class: 'wrapping', rows: topics, key: t => t.vhost + '\n' + t.exchange, columns: [
      { name: 'Virtual host', cell: t => t.vhost }, { name: 'Exchange', cell: t => t.exchange },
      { name: 'Publish', cell: t => html`<code>${t.write}</code>` }, { name: 'Bind', cell: t => html`<code>${t.read}</code>` }] })) : nothing}
    ${userRules(page, u.name, rules)}
    ${limits(page, [{ user: u.name, value: u.limits ?? {} }], 'user')}`;
}
