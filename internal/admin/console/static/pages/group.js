// @ts-check
// One consumer group: its lag and the reason for it, its partitions, members and settings.
import { html, nothing } from '../lit/lit-html.js';
import { maybe } from '../api.js';
import { ask } from '../dialog.js';
import { charts } from '../history.js';
import { crumbs, facts, label, menu, notice, section, state } from '../parts.js';
import { descriptions, partitionTerm, topicProtocols } from '../protocols.js';
import { ask as query, to, toObject } from '../route.js';
import { table } from '../table.js';
import { change, count, lasting, none, several } from '../text.js';
import { loadAllowed } from './allowed.js';
import { groupKind, groupState } from './groups.js';
import { settingsTable } from './settings.js';

/** @import { MonitorGroup, MonitorMove, MonitorMoved } from 'trine-api' */

export const title = route => `Group ${route.args[0]}`;

export async function load(get, { args: [name], query: q }) {
  const protocol = q.protocol ?? topicProtocols[0];
  const endpoint = descriptions[protocol]?.groups_endpoint;
  const path = endpoint && endpoint + query({ name });
  const [group, allowed, config] = await Promise.all([
    get('trine/v1/group' + query({ protocol, name })),
    loadAllowed(get, { type: 'group', name }),
    path && maybe(get(path)),
  ]);
  return { group, operations: allowed.operations, settings: config?.settings, path };
}

export function view({ group: g, operations, settings, path }, page) {
  const resetButton = html`<button type="button" ?disabled=${!g.partitions?.length}
    @click=${() => resetOffsets(g)}>Reset offsets</button>`;
  return html`
    ${crumbs(['Groups', '#/groups'])}
    <div class="head"><h1 tabindex="-1">${g.name}</h1>${label(groupKind(g))}${groupState(g)}
      <div class="buttons">${operations.includes('read') ? resetButton : nothing}
        ${menu('More', [operations.includes('delete') && ['Delete group…', () => deleteGroup(g), true]])}</div></div>
    ${diagnosis(g)}
    ${facts(
      ['Lag', count(g.lag), g.change === undefined ? nothing : change(g.change)],
      g.lag_ms !== undefined && ['Lag age', lasting(g.lag_ms)],
      g.type === 'share' && ['In flight', count(g.in_flight), 'acquired, not acknowledged'],
      ['Members', count(g.member_count)], [partitionTerm(g.protocol) + 's', count(g.partitions?.length)])}
    ${charts(page, 'group', g)}
    ${section(partitionTerm(g.protocol) + 's', partitionTable(page, g))}
    ${section('Members', memberTable(page, g))}
    ${settings ? section('Settings', settingsTable(page, {
      caption: 'Group settings', settings, path: operations.includes('create') && path,
    })) : nothing}`;
}

/** Explains why a group lags, and links to the transaction that blocks it. */
function diagnosis(g) {
  const blocker = g.blocked_by?.[0];
  if (blocker) {
    return notice('bad', html`<p>${g.why}</p>
      ${blocker.command ? html`<p>If the producer will not complete it, abort it: <code>${blocker.command}</code></p>` : nothing}
      ${blocker.id ? html`<p><a href=${to('transactions', { name: blocker.id })}>View transaction</a></p>` : nothing}`);
  }
  if (!g.member_count && g.lag) {
    return notice('warn', html`The group has no active members and a lag of ${several(g.lag, 'message')}.`);
  }
  return g.why ? notice('warn', g.why) : nothing;
}

function partitionTable(page, g) {
  const share = g.type === 'share';
  const topicLink = p => html`<a href=${toObject({ protocol: g.protocol, name: p.topic })}>${p.topic}</a>`;
  const number = p => html`${p.broker ? html`<small>${p.broker} </small>` : nothing}${p.partition}`;
  return table(page, {
    caption: partitionTerm(g.protocol) + 's', rows: g.partitions ?? [], key: p => [p.topic, p.broker, p.partition].join('\n'),
    sort: '-lag', empty: share ? 'No start offsets.' : 'No committed offsets.',
    columns: [
      { name: 'Topic', sort: 'topic', by: p => p.topic, grow: true, cell: topicLink },
      { name: partitionTerm(g.protocol), number: true, sort: 'partition', by: p => p.partition, cell: number },
      { name: 'Member', wide: true, sort: 'member', by: p => p.member, cell: p => memberName(g, p.member) },
      { name: share ? 'Start offset' : 'Offset', number: true, wide: true, cell: p => count(p.offset) },
      { name: 'End offset', number: true, wide: true, cell: p => count(p.end) },
      share && { name: 'In flight', number: true, wide: true, cell: p => count(p.in_flight) },
      { name: 'Lag', number: true, sort: 'lag', by: p => p.lag, cell: p => count(p.lag) },
      { name: 'Lag age', number: true, sort: 'lag_ms', by: p => p.lag_ms, cell: p => lasting(p.lag_ms) },
    ].filter(Boolean),
  });
}

const memberTable = (page, g) => table(page, {
  caption: 'Members', rows: g.members ?? [], key: m => m.id, empty: 'No active members.',
  columns: [
    { name: 'Client', grow: true, cell: m => html`<a href=${to('connections', { group: g.name })}>${m.client || m.id}</a>` },
    { name: 'Host', cell: m => m.host ?? none },
    { name: 'Partitions', number: true, cell: m => count(m.partitions) },
  ],
});

const memberName = (g, id) => (id ? g.members?.find(m => m.id === id)?.client || id : state('idle', 'unassigned'));

/** @param {MonitorGroup} g */
const deleteGroup = g => ask({
  title: `Delete group ${g.name}`, action: 'Delete group',
  text: 'Its offsets will be deleted. Consumers that join this group later start from the position that their ' +
    'configuration specifies.',
  requests: () => ({ method: 'DELETE', path: 'trine/v1/group' + query({ protocol: g.protocol, name: g.name }) }),
  done: `Deleted group "${g.name}".`,
  next: () => to('groups'),
});

const positions = [['', 'Select a position'], ['first', 'Earliest'], ['last', 'Latest'], ['time', 'Specific time'], ['offset', 'Specific offset']];

/** @param {MonitorGroup} g */
function resetOffsets(g) {
  const topics = [...new Set((g.partitions ?? []).map(p => p.topic))];
  const body = values => ({
    protocol: g.protocol, name: g.name, topic: values.topic, to: values.to,
    time: values.to === 'time' ? new Date(values.time).getTime() : undefined,
    offset: values.to === 'offset' ? Number(values.offset) : undefined,
  });
  return ask({
    title: `Reset offsets for ${g.name}`, action: 'Reset offsets', danger: true,
    fields: [
      { name: 'topic', label: 'Topic', options: topics },
      { name: 'to', label: 'Reset to', options: positions, required: true },
      { name: 'time', label: 'Time', type: 'datetime-local', required: true, when: values => values.to === 'time' },
      { name: 'offset', label: 'Offset in each partition', type: 'number', min: 0, required: true, when: values => values.to === 'offset' },
    ],
    requests: values => ({ method: 'POST', path: 'trine/v1/group/offsets', body: body(values) }),
    result: (/** @type {MonitorMoved[]} */ [response]) => html`<p>Reset the offsets of group "${g.name}". To undo this, note the previous offsets.</p>
      ${offsetChanges(response.partitions ?? [])}`,
  });
}

/** @param {MonitorMove[]} list */
const offsetChanges = list => html`<div class="scroll"><table><caption>Offset changes</caption>
  <thead><tr><th scope="col">Partition</th><th scope="col" class="number">Previous offset</th><th scope="col" class="number">New offset</th></tr></thead>
  <tbody>${list.map(p => html`<tr><td>${p.topic} ${p.broker} ${p.partition}</td><td class="number">${count(p.from)}</td>
    <td class="number">${count(p.to)}</td></tr>`)}</tbody></table></div>`;
