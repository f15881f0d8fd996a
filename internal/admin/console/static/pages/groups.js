// @ts-check
// The list of Kafka's and RocketMQ's consumer groups.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { filter, nothingYet, notice, state, tabs } from '../parts.js';
import { descriptions, protocols, topicProtocols } from '../protocols.js';
import { ask as query, to, toGroup } from '../route.js';
import { table } from '../table.js';
import { change, count, lasting } from '../text.js';
import { loadAllowed } from './allowed.js';
import { pairsField, withPairs } from './fields.js';
import { nameField } from './names.js';

export const title = 'Consumer groups';

/** The protocol whose groups can be created and configured, if any. */
const [configurable] = Object.values(descriptions).filter(d => d.groups_endpoint);

export async function load(get, route) {
  const [list, allowed] = await Promise.all([
    get('trine/v1/groups' + query({ sort: '-lag', ...route.query })),
    loadAllowed(get, { type: 'group' }),
  ]);
  return { list, allowed };
}

const tones = { stable: 'ok', online: 'ok', empty: 'idle', offline: 'idle', dead: 'idle' };

/** Shows a group's state. A group whose members are connected but do not keep up is not shown as healthy. */
export function groupState(g) {
  if (g.blocked_by) return state('bad', 'blocked');
  if (!g.state) return nothing;
  const word = g.state.toLowerCase();
  return g.why && tones[word] === 'ok' ? state('warn', 'lagging') : state(tones[word] ?? 'warn', word);
}

/** Names a group's protocol, and its type if it is a share group. */
export const groupKind = g => `${protocols[g.protocol]}${g.type === 'share' ? ' share group' : ''}`;

/** Returns the tabs of the pages for groups and transactions. */
export function groupTabs({ route }) {
  const showing = protocol => route.page === 'groups' && route.query.protocol === protocol;
  return tabs('Groups and transactions', [
    ['All groups', to('groups'), showing(undefined)],
    ...topicProtocols.map(p => [protocols[p], to('groups', { protocol: p }), showing(p)]),
    ['Transactions', to('transactions'), route.page === 'transactions'],
  ]);
}

export function view({ list, allowed }, page) {
  const creates = configurable && allowed.operations.includes('create') &&
    [undefined, configurable.id].includes(page.route.query.protocol);
  return html`
    <div class="head"><h1 tabindex="-1">${title}</h1>
      ${creates ? html`<div class="buttons">
        <button type="button" @click=${newGroup}>Create ${configurable.product} group</button></div>` : nothing}</div>
    ${groupTabs(page)}
    ${list.missing ? notice('warn', html`<p>This list may be incomplete or out of date: no response from
      ${list.missing.map(n => `node ${n}`).join(', ')}.</p>`) : nothing}
    <div class="tools">${filter(page, 'name', 'Name')}</div>
    ${groupTable(page, list)}`;
}

const topicNames = ({ topics }) => topics.slice(0, 3).join(', ') + (topics.length > 3 ? ` and ${topics.length - 3} more` : '');

const groupTable = (page, list) => table(page, {
  caption: 'Groups', rows: list.items, list, sort: '-lag', key: g => g.protocol + '\n' + g.name,
  empty: nothingYet(page, 'name', html`<p>No consumer groups yet. Groups appear here when their consumers commit offsets.</p>`),
  columns: [
    { name: 'Name', sort: 'name', grow: true, cell: g => html`<a href=${toGroup(g)}>${g.name}</a> <small>${groupKind(g)}</small>` },
    { name: 'State', cell: groupState },
    { name: 'Members', sort: 'members', number: true, wide: true, cell: g => count(g.member_count) },
    { name: 'Topics', wide: true, cell: topicNames },
    { name: 'Lag', sort: 'lag', number: true, cell: g => count(g.lag) },
    { name: 'Lag age', sort: 'lag_ms', number: true, cell: g => lasting(g.lag_ms) },
    { name: 'Growth', sort: 'change', number: true, wide: true, cell: g => change(g.change) },
  ],
});

/** The dialog's fields for the most common settings, under the names of these settings. */
const settingFields = [
  { name: 'retryMaxTimes', label: 'Maximum retries', type: 'number', min: 0, placeholder: '16',
    help: 'After these, a message moves to the dead-letter topic.' },
  { name: 'groupRetryPolicy', label: 'Retry delays', placeholder: 'Default',
    help: 'For gRPC push consumers, such as 10s,1m,5m.' },
  { name: 'lite.bind.topic', label: 'Parent of lite topics', help: 'Only for a group of lite consumers.' },
  { name: 'consumeMessageOrderly', label: 'Ordered consumption', type: 'checkbox',
    help: 'gRPC consumers receive each queue in order.' },
];

/** Asks for a new group, creates it and opens its page. */
async function newGroup() {
  await ask({
    title: `Create a ${configurable.product} group`, action: 'Create group',
    fields: [
      nameField,
      ...settingFields,
      pairsField({ name: 'other', label: 'Other settings', noun: 'setting' }),
    ],
    requests(values) {
      const entered = settingFields.filter(f => values[f.name]).map(f => [f.name, String(values[f.name]).trim()]);
      const settings = withPairs(Object.fromEntries(entered), values.other);
      return { method: 'POST', path: String(configurable.groups_endpoint), body: { name: values.name, settings } };
    },
    done: (_, values) => `Created group "${values.name}".`,
    next: values => toGroup({ protocol: configurable.id, name: values.name }),
  });
}
