// Who may use the broker.
import { html } from '../lit/lit-html.js';
import { get as call, maybe, part, put } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, nothingYet } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { blockedPath, blockedUsers, blockUser } from './blockedusers.js';
import { hostNames } from './exchanges.js';

export const title = 'Users';

export async function load(get, { query }) {
  const [list, blocked] = await Promise.all([get('users' + rabbit(query)), get(blockedPath)]);
  return { list, blocked: blocked.items };
}

/** What a tag lets a user do here; clients need none. */
export const roles = [['', 'None (for applications)'], ['management', 'management: view own virtual hosts'],
  ['policymaker', 'policymaker: also manage their policies'], ['monitoring', 'monitoring: view everything'],
  ['administrator', 'administrator: full access']];

export const view = ({ list, blocked }, page) => html`
  <div class="head"><h1 tabindex="-1">Users</h1><div class="buttons">
    <button type="button" @click=${() => blockUser(page)}>Block user</button>
    <button type="button" class="main" @click=${make}>Create user</button></div></div>
  ${adminTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, {
    caption: 'Users', rows: list.items, list, sort: 'name', key: u => u.name, empty: nothingYet(page, 'name', 'No users.'),
    columns: [
      { name: 'Name', sort: 'name', grow: true, cell: u => html`<a href=${to('users', u.name)}>${u.name}</a>` },
      { name: 'Tags', cell: u => u.tags.join(', ') || html`<small>none</small>` },
      { name: 'Limits', wide: true, cell: u => Object.entries(u.limits ?? {}).map(([k, v]) => `${k} ${v}`).join(', ') },
    ],
  })}
  ${blockedUsers(page, blocked)}`;

async function make() {
  const hosts = await hostNames();
  const made = await ask({
    title: 'Create a user', action: 'Create user',
    fields: [{ name: 'name', label: 'Name', required: true },
      { name: 'password', label: 'Password', type: 'password', required: true, autocomplete: 'new-password' },
      { name: 'tag', label: 'Console access', options: roles },
      { name: 'vhost', label: 'Grant full access to virtual host', options: [['', 'None'], ...hosts.map(h => [h, h])], value: hosts[0] }],
    run: async v => {
      if (await maybe(call(`users/${part(v.name)}`))) throw new Error(`User "${v.name}" already exists.`);
      await put(`users/${part(v.name)}`, { password: v.password, tags: v.tag });
      if (v.vhost) await put(`permissions/${part(v.vhost)}/${part(v.name)}`, { configure: '.*', write: '.*', read: '.*' });
      return to('users', v.name);
    },
  });
  if (made) location.hash = made;
}
