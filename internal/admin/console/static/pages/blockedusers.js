// @ts-check
// Blocking and unblocking users, on the pages of users.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { notice, section } from '../parts.js';
import { table } from '../table.js';
import { moment, several } from '../text.js';
import { userNames } from './names.js';

/** @import { AdminBlockResult, AuthBlockedUser } from 'trine-api' */

export const blockedPath = 'trine/v1/blocked-users';

/** Asks for a name, blocks it, and shows what is left to do. */
export const blockUser = (name = '') => ask({
  title: 'Block a user', action: 'Block user', danger: true,
  text: 'All nodes will close the connections of this user, end its console sessions, and refuse its logins until you unblock it.',
  fields: [{ name: 'name', label: 'Name', required: true, isName: !name, value: name, suggest: values => userNames(values.name),
    help: 'Applies to local users, directory users, users of an HTTP service and tokens with this name.' }],
  requests: values => ({ method: 'PUT', path: `${blockedPath}/${part(values.name)}` }),
  result: ([response]) => blockResult(response),
});

/** @param {AdminBlockResult} result */
function blockResult(result) {
  const closed = result.connections === undefined ? 'its connections' : several(result.connections, 'connection');
  return html`${result.warnings?.map(text => notice('warn', `The block may miss the intended user: ${text}`))}
    <p>Blocked user "${result.name}". Closed ${closed} and ended its console sessions.</p>
    ${result.jobs?.length ? jobTable(result.jobs) : html`<p>No shovel, upstream or link runs in its name.</p>`}
    <p>Next steps:</p><ul class="lines">${result.next?.map(step => html`<li>${step}</li>`)}</ul>`;
}

const jobTable = jobs => html`<div class="scroll"><table><caption>Shovels, upstreams and links</caption>
  <thead><tr><th scope="col">Kind</th><th scope="col">Name</th><th scope="col">Reason</th></tr></thead>
  <tbody>${jobs.map(j => html`<tr><td>${j.kind}</td><td>${j.name} <small>${j.vhost}</small></td><td>${j.reason}</td></tr>`)}</tbody></table></div>`;

/** @param {string} name */
export const unblockUser = name => ask({
  title: `Unblock ${name}`, action: 'Unblock user', danger: false,
  text: 'The user can log in again if its password, certificate or token is still valid.',
  requests: () => ({ method: 'DELETE', path: `${blockedPath}/${part(name)}` }),
  done: `Unblocked user "${name}".`,
});

/**
 * Returns the section with the blocked names, if there are any.
 * @param {any} page
 * @param {AuthBlockedUser[]} all
 */
export const blockedUsers = (page, all) => (all.length ? section('Blocked users', table(page, {
  caption: 'Blocked users', rows: all, key: b => b.name,
  columns: [
    { name: 'Name', grow: true, cell: b => b.name },
    { name: 'Since', wide: true, cell: b => moment(b.since) },
    { name: 'Blocked by', wide: true, cell: b => b.by },
    { name: '', number: true, cell: b => html`<button type="button" aria-label=${`Unblock ${b.name}`}
      @click=${() => unblockUser(b.name)}>Unblock</button>` },
  ],
})) : nothing);
