// @ts-check
// Who may use the broker.
import { html } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, nothingYet } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { blockedPath, blockedUsers, blockUser } from './blockedusers.js';
import { hostNames, nameField } from './names.js';

export const title = 'Users';

export async function load(get, { query }) {
  const [list, blocked] = await Promise.all([get('users' + rabbit(query)), get(blockedPath)]);
  return { list, blocked: blocked.items };
}

/** The tags that give access to the console, with their descriptions. Applications need none. */
export const roles = { management: 'view own virtual hosts', policymaker: 'also manage their policies', monitoring: 'view everything',
  administrator: 'full access' };

export const view = ({ list, blocked }, page) => html`
  <div class="head"><h1 tabindex="-1">Users</h1><div class="buttons">
    <button type="button" @click=${() => blockUser()}>Block user</button>
    <button type="button" class="main" @click=${createUser}>Create user</button></div></div>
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

async function createUser() {
  const fullAccess = vhost => ({ vhost, configure: '.*', write: '.*', read: '.*' });
  await ask({
    title: 'Create a user', action: 'Create user',
    fields: [
      nameField,
      { name: 'password', label: 'Password', type: 'password', required: true, autocomplete: 'new-password' },
      { name: 'tag', label: 'Console access',
        options: [['', 'None (for applications)'], ...Object.entries(roles).map(([tag, text]) => [tag, `${tag}: ${text}`])] },
      { name: 'vhost', label: 'Grant full access to virtual host', options: [['', 'None'], ...await hostNames()],
        help: "You can add restricted permissions on the user's page." },
    ],
    requests: values => ({
      method: 'PUT', path: `users/${part(values.name)}?mode=create`,
      body: { password: values.password, tags: values.tag, permissions: values.vhost ? [fullAccess(values.vhost)] : undefined },
    }),
    done: (_, values) => `Created user "${values.name}".`,
    next: values => to('users', values.name),
  });
}
