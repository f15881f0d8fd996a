// @ts-check
// Federation: upstreams, upstream sets and the status of their links.
import { html, nothing } from '../lit/lit-html.js';
import { part, remove } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, label, section, state } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { count } from '../text.js';
import { hostNames, nameField, vhostField } from './names.js';

export const title = 'Federation';

const upstreamComponent = 'federation-upstream';
const setComponent = 'federation-upstream-set';

/** @typedef {{ component: string, vhost: string, name: string, value: any }} Parameter */

export async function load(get, route, page) {
  const listIf = (tag, path) => (page.may(tag) ? get(path) : undefined);
  const [links, upstreams, sets] = await Promise.all([
    listIf('transfers', 'federation-links'),
    listIf('policymaker', `parameters/${upstreamComponent}`),
    listIf('policymaker', `parameters/${setComponent}`),
  ]);
  return { links, upstreams, sets };
}

export function view({ links, upstreams, sets }, page) {
  const create = html`<div class="buttons">
    <button type="button" class="main" @click=${() => editUpstream(page)}>Create upstream</button></div>`;
  return html`
    <div class="head"><h1 tabindex="-1">Federation</h1>${upstreams ? create : nothing}</div>
    ${adminTabs(page)}
    ${links ? section('Links', linkTable(page, links)) : nothing}
    ${upstreams ? section('Upstreams', upstreamTable(page, upstreams, links)) : nothing}
    ${sets ? section('Upstream sets', setTable(page, sets, links),
      html`<button type="button" @click=${() => createSet(upstreams)}>Create set</button>`) : nothing}
    ${links || upstreams ? nothing : html`<p>Federation requires the tag monitoring or policymaker.</p>`}`;
}

const statuses = {
  starting: ['idle', 'Starting'], running: ['ok', 'Running'], error: ['bad', 'Error'], shutdown: ['warn', 'Stopped'],
};

/** Returns a button for a table row. Its accessible name includes the subject. */
const rowButton = (text, subject, action) =>
  html`<button type="button" class="quiet" aria-label=${`${text} ${subject}`} @click=${action}>${text}</button>`;

function linkTable(page, links) {
  const name = link => link.exchange ?? link.queue;
  const restart = link => page.act(
    () => remove(`federation-links/vhost/${part(link.vhost)}/${link.id}/${part(link.node)}/restart`),
    'Restarted the link.');
  return table(page, {
    caption: 'Links', rows: links, key: link => link.id,
    empty: html`<p>No links. Create an upstream, and then a <a href=${to('policies')}>policy</a>
      with the setting <code>federation-upstream</code>.</p>`,
    columns: [
      { name: 'Exchange or queue', cell: link =>
        html`<a href=${to(link.type + 's', link.vhost, name(link))}>${name(link)}</a> ${label(link.type)}` },
      { name: 'Virtual host', wide: true, cell: link => link.vhost },
      { name: 'Upstream', wide: true, cell: link => link.upstream },
      { name: 'Status', grow: true, cell: link => html`${state(...statuses[link.status])}
        ${link.error ? html`<div class="quiet">${link.error}</div>` : nothing}` },
      { name: 'Node', wide: true, short: true, cell: link => (link.status === 'shutdown' ? '' : link.node) },
      { name: 'Forwarded', wide: true, number: true, cell: link => count(link.forwarded) },
      { name: 'Pending', wide: true, number: true, cell: link => count(link.pending) },
      { name: '', number: true, cell: link => (link.status === 'shutdown' ? nothing
        : rowButton('Restart', `link from ${link.upstream} to ${name(link)}`, () => restart(link))) },
    ],
  });
}

/** @param {Record<string, any>} p a Parameter, or the values of a form */
const pathOf = p => `parameters/${p.component}/${part(p.vhost)}/${part(p.name)}`;

/** Returns a URI without its credentials and query, which only the edit form shows. */
const withoutCredentials = uri => String(uri).replace(/\/\/.*@/, '//').replace(/\?.*/, '');

/** Returns an upstream's settings as text, without its URIs. */
function describe(definition) {
  const settings = Object.entries(definition ?? {}).filter(([key]) => key !== 'uri' && key !== 'upstream');
  return settings.map(([key, value]) => `${key}: ${value}`).join(', ');
}

/** Returns the upstream definitions in a set. Earlier releases stored any value. */
const membersOf = set => (Array.isArray(set.value) ? set.value : []);

function upstreamTable(page, upstreams, links) {
  const uris = p => [p.value?.uri ?? []].flat().map(uri => html`<div><code>${withoutCredentials(uri)}</code></div>`);
  return table(page, {
    caption: 'Upstreams', rows: upstreams, key: pathOf,
    empty: 'No upstreams. An upstream is another broker from which exchanges and queues receive messages.',
    columns: [
      { name: 'Name', cell: p => p.name },
      { name: 'Virtual host', wide: true, cell: p => p.vhost },
      { name: 'URI', wide: true, cell: uris },
      { name: 'Settings', wide: true, grow: true, cell: p => describe(p.value) },
      { name: '', number: true, cell: p => actions(page, p, [p.name], links) },
    ],
  });
}

function setTable(page, sets, links) {
  const member = m => html`<div>${m?.upstream} <span class="quiet">${describe(m)}</span></div>`;
  return table(page, {
    caption: 'Upstream sets', rows: sets, key: pathOf,
    empty: 'No upstream sets. The predefined set "all" contains every upstream of a virtual host.',
    columns: [
      { name: 'Name', cell: p => p.name },
      { name: 'Virtual host', wide: true, cell: p => p.vhost },
      { name: 'Upstreams', grow: true, cell: p => membersOf(p).map(member) },
      { name: '', number: true, cell: p => actions(page, p, membersOf(p).map(m => m?.upstream), links) },
    ],
  });
}

/**
 * Returns the buttons of an upstream or a set. Start is offered unless its links are known not to be stopped.
 * @param {Parameter} p
 * @param {string[]} upstreams the names of the upstreams that p defines or contains
 */
function actions(page, p, upstreams, links) {
  const noun = p.component === setComponent ? 'upstream set' : 'upstream';
  const subject = `${noun} ${p.name}`;
  const stopped = link => link.vhost === p.vhost && upstreams.includes(link.upstream) && link.status === 'shutdown';
  const start = () => ask({
    title: `Start ${subject}`, action: 'Start', text: 'Its links will receive messages with your permissions.',
    requests: () => ({ method: 'POST', path: `${pathOf(p)}/start` }),
    done: `Started ${subject}.`,
  });
  const confirmDelete = () => ask({
    title: `Delete ${subject}`, action: `Delete ${noun}`, danger: true,
    text: 'Its links stop. Exchange links delete their upstream queues, with any messages that they have not copied yet.',
    requests: () => ({ method: 'DELETE', path: pathOf(p) }),
    done: `Deleted ${subject}.`,
  });
  return html`<div class="buttons">
    ${!links || links.some(stopped) ? rowButton('Start', subject, start) : nothing}
    ${p.component === setComponent ? nothing : rowButton('Edit', subject, () => editUpstream(page, p))}
    ${rowButton('Delete', subject, confirmDelete)}</div>`;
}

/** Returns the form fields for the name and the virtual host of a new parameter. */
const identityFields = async () => [nameField, vhostField(await hostNames())];

const exchanges = 'Federated exchanges';
const queues = 'Federated queues';

/** The settings that the form can edit. It keeps any others. */
const settingFields = [
  { name: 'ack-mode', label: 'Acknowledgment mode', options: ['on-confirm', 'on-publish', 'no-ack'],
    help: 'Only on-confirm loses no messages in a failure.' },
  { name: 'prefetch-count', label: 'Prefetch count', type: 'number', min: 0, placeholder: '1000' },
  { name: 'exchange', label: 'Upstream exchange', group: exchanges, placeholder: 'Same name' },
  { name: 'max-hops', label: 'Maximum hops', group: exchanges, type: 'number', min: 1, placeholder: '1' },
  { name: 'queue-type', label: 'Queue type', group: exchanges, options: ['classic', 'quorum'],
    help: 'Changing this or one of the next two settings deletes the queue on the upstream, with its messages.' },
  { name: 'expires', label: 'Queue expiry (ms)', group: exchanges, type: 'number', min: 0, placeholder: 'Never' },
  { name: 'message-ttl', label: 'Message TTL (ms)', group: exchanges, type: 'number', min: 0, placeholder: 'Unlimited' },
  { name: 'queue', label: 'Upstream queue', group: queues, placeholder: 'Same name' },
];

/**
 * Creates an upstream, or edits the given one.
 * @param {Parameter} [upstream]
 */
async function editUpstream(page, upstream) {
  const old = upstream?.value ?? {};
  // Only administrators receive the credentials, so other users must enter the URI again.
  const uris = page.may('administrator') ? [old.uri ?? []].flat().join('\n') : '';
  await ask({
    title: upstream ? `Edit upstream ${upstream.name}` : 'Create an upstream',
    action: upstream ? 'Save' : 'Create upstream', wide: true,
    fields: [
      ...(upstream ? [] : await identityFields()),
      { name: 'uri', label: 'URI', rows: 2, required: true, value: uris,
        help: 'One per line, such as amqps://user:password@host/vhost.' },
      ...settingFields.map(f => ({ ...f, value: old[f.name] ?? f.options?.[0] ?? '' })),
    ],
    requests: values => ({
      method: 'PUT', path: `${pathOf(upstream ?? { ...values, component: upstreamComponent })}?mode=${upstream ? 'alter' : 'create'}`,
      body: { value: definitionOf(old, values, values.uri !== uris) },
    }),
    done: (_, values) => `${upstream ? 'Updated' : 'Created'} upstream "${upstream?.name ?? values.name}".`,
  });
}

/** Returns the old definition with the changed values applied. It omits settings that were changed to their default. */
function definitionOf(old, values, uriChanged) {
  const definition = { ...old };
  if (uriChanged) definition.uri = values.uri.split('\n').map(uri => uri.trim()).filter(Boolean);
  for (const { name, type, options } of settingFields) {
    const value = values[name];
    if (value === old[name]) continue;
    if (value === '' || value === options?.[0]) delete definition[name];
    else definition[name] = type === 'number' ? Number(value) : value;
  }
  return definition;
}

/** @param {Parameter[]} upstreams */
async function createSet(upstreams) {
  const members = text => text.split(',').map(name => ({ upstream: name.trim() }));
  await ask({
    title: 'Create an upstream set', action: 'Create set',
    fields: [...await identityFields(),
      { name: 'members', label: 'Upstreams', required: true, help: 'Names of upstreams, separated by commas.',
        suggest: async values => upstreams.filter(p => p.vhost === values.vhost).map(p => p.name) }],
    requests: values => ({
      method: 'PUT', path: `${pathOf({ ...values, component: setComponent })}?mode=create`, body: { value: members(values.members) },
    }),
    done: (_, values) => `Created upstream set "${values.name}".`,
  });
}
