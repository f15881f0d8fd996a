// @ts-check
// One user: tags, password, permissions and access rules.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, label, menu, notice, section } from '../parts.js';
import { ask as query, to } from '../route.js';
import { table } from '../table.js';
import { moment } from '../text.js';
import { userRules } from './acls.js';
import { blockedPath, blockUser, unblockUser } from './blockedusers.js';
import { limits, load as loadLimits } from './limits.js';
import { permissions } from './permissions.js';
import { roles } from './users.js';

/** @import { AuthBlockedUser } from 'trine-api' */

export const title = route => `User ${route.args[0]}`;

export async function load(get, route, page) {
  const [name] = route.args;
  const path = `users/${part(name)}`;
  const [user, may, topics, rules, blocks, limited] = await Promise.all([get(path), get(path + '/permissions'), get(path + '/topic-permissions'),
    get('trine/v1/acls/effective' + query({ user: 'User:' + name })), get(blockedPath + query({ user: name })), loadLimits(get, route, page)]);
  return { user, may, topics, rules: rules.items, block: blocks.items[0], limited };
}

const alter = (user, body) => ({ method: 'PUT', path: `users/${part(user.name)}?mode=alter`, body });

const changePassword = user => ask({
  title: `Change password for ${user.name}`, action: 'Change password',
  text: 'Existing client connections stay open. The user will be logged out of the console.',
  fields: [{ name: 'password', label: 'Password', type: 'password', required: true, autocomplete: 'new-password' }],
  requests: values => alter(user, { password: values.password }),
  done: `Changed the password of user "${user.name}".`,
});

function editTags(user) {
  const tags = [...new Set([...Object.keys(roles), ...user.tags])];
  return ask({
    title: `Edit tags for ${user.name}`, action: 'Save',
    fields: tags.map((tag, i) => ({ name: `tag-${i}`, type: 'checkbox', label: tag, help: Object.hasOwn(roles, tag) && roles[tag], value: user.tags.includes(tag) })),
    requests: values => alter(user, { tags: tags.filter((_, i) => values[`tag-${i}`]) }),
    done: `Updated the tags of user "${user.name}".`,
  });
}

const deleteUser = user => ask({
  title: `Delete user ${user.name}`, action: 'Delete user',
  text: 'Clients will not be able to log in as this user with any protocol. Its permissions and access rules will be deleted too.',
  requests: () => ({ method: 'DELETE', path: `users/${part(user.name)}` }),
  done: `Deleted user "${user.name}".`,
  next: () => to('users'),
});

/** @param {AuthBlockedUser} block */
const blockNotice = block => notice('bad', `This user cannot log in. It has been blocked since ${moment(block.since)}.`,
  html`<button type="button" @click=${() => unblockUser(block.name)}>Unblock</button>`);

export function view({ user: u, may, topics, rules, block, limited }, page) {
  const more = [!block && ['Block user…', () => blockUser(u.name), true], ['Delete user…', () => deleteUser(u), true]];
  return html`
    ${crumbs(['Users', '#/users'])}
    <div class="head"><h1 tabindex="-1">${u.name}</h1>${u.tags.map(label)}<div class="buttons">
      <button type="button" @click=${() => changePassword(u)}>Change password</button>
      <button type="button" @click=${() => editTags(u)}>Edit tags</button>
      ${u.name === page.me.name ? nothing : menu('More', more)}</div></div>
    ${block ? blockNotice(block) : nothing}
    ${permissions(page, may, { user: u.name })}
    ${topics.length ? section('Topic permissions', table(page, { caption: 'Topic permissions', rows: topics, key: t => t.vhost + '\n' + t.exchange, columns: [
      { name: 'Virtual host', cell: t => t.vhost }, { name: 'Exchange', cell: t => t.exchange },
      { name: 'Publish', cell: t => html`<code>${t.write}</code>` }, { name: 'Bind', cell: t => html`<code>${t.read}</code>` }] })) : nothing}
    ${userRules(page, u.name, rules)}
    ${limits(page, 'user', limited, u.name)}`;
}
