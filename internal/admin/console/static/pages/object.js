// One queue, stream or topic: how it is, and why it grows.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, part } from '../api.js';
import { charts } from '../history.js';
import { crumbs, facts, label, menu, nodeLink, notice, pairs, section, state, tabs } from '../parts.js';
import { partitionTerm, protocols, queueProtocol, topicProtocols } from '../protocols.js';
import { ask as query, to, toGroup } from '../route.js';
import { table } from '../table.js';
import { bytes, change, count, exactly, lasting, none, rate, several } from '../text.js';
import { loadActions } from './allowed.js';
import { bind, bindingsTable } from './bindings.js';
import { changeReplication, deleteQueue, moveCopies, purge } from './changes.js';
import { returnDeadLetters } from './deadletters.js';
import { browse } from './messages.js';
import { moveMessages } from './move.js';
import { atLeast, durability } from './objects.js';
import { publish } from './publish.js';
import { ownerNotice, share, shareable, sharingSection } from './sharing.js';
import { deleteTopic, formsOf, loadSettings, settingsView, topicChanges } from './topics.js';

/** Which queue or topic an address means. */
export function idOf({ page, args, query: q }) {
  if (page === 'queues') return { protocol: queueProtocol, vhost: args[0], name: args[1] };
  return { protocol: q.protocol ?? topicProtocols[0], name: args[0] };
}

export const title = route => idOf(route).name;

export async function load(get, route) {
  const id = idOf(route);
  const path = id.protocol === queueProtocol && `queues/${part(id.vhost)}/${part(id.name)}`;
  const [may, config, object, queue, bindings] = await Promise.all([
    loadActions(get, id), route.query.view === 'settings' && formsOf(id.protocol) && loadSettings(get, id),
    get('trine/v1/object' + query(id)), path && maybe(get(path)), path && maybe(get(path + '/bindings'))]);
  return { may, config, object, queue: queue || undefined, bindings: bindings || undefined };
}

export function view(data, page) {
  const { object: o, queue, may, config } = data;
  const messages = page.route.query.view === 'messages';
  const { args, page: place, query: q } = page.route;
  const here = view => to(place, ...args, { protocol: q.protocol, view });
  const list = place === 'queues' ? to('queues', { protocol: queueProtocol, vhost: o.vhost }) : to('queues', { protocol: o.protocol });
  return html`
    ${crumbs(['Queues and topics', '#/queues'], o.vhost !== '/' && [o.vhost || protocols[o.protocol], list])}
    <div class="head"><h1 tabindex="-1">${o.name}</h1>${label(o.type)}${durability(o.promise)}
      <div class="buttons">${may.publish && !o.internal ? html`<button type="button" class="main" @click=${() => publish(page, o)}>Publish</button>` : nothing}
        ${more(data, page)}</div></div>
    ${tabs(o.name, [['Overview', here(), !messages && !config], may.browse && ['Messages', here('messages'), messages],
      !o.shared_from && formsOf(o.protocol) && ['Settings', here('settings'), !!config]])}
    ${config ? settingsView(page, o, config, may.allowed) : nothing}
    ${messages ? browse(o, page) : nothing}
    ${messages || config ? nothing : overview(data, page, queue)}`;
}

function more({ object: o, queue, may }, page) {
  if (o.shared_from) return nothing; // only the owner can change it
  const changeable = !o.internal;
  return menu('More', [
    ...(changeable ? topicChanges(page, o, may.allowed) : []),
    may.administer && shareable(o) && ['Share…', () => page.act(() => share(o))],
    may.administer && ['Change replication…', () => changeReplication(o)],
    may.administer && ['Move replicas…', () => moveCopies(o)],
    may.move && o.kind === 'queue' && ['Move messages…', () => moveMessages(o)],
    may.move && o.kind === 'queue' && ['Return dead letters…', () => returnDeadLetters(o)],
    may.purge && changeable && o.kind !== 'stream' && ['Delete messages…', () => purge(o), true],
    may.delete && queue && [`Delete ${o.kind}…`, () => deleteQueue(o), true],
    may.delete && changeable && formsOf(o.protocol) && ['Delete topic…', () => deleteTopic(o), true],
  ]);
}

function overview(data, page, queue) {
  const { object: o, bindings, may } = data;
  const tone = o.promise?.state === 'down' ? 'bad' : o.change > 0.5 ? 'warn' : 'info';
  return html`
    ${o.why ? notice(tone, o.why) : nothing}
    ${ownerNotice(o)}
    ${figures(o, queue)}
    ${charts(page, 'object', o)}
    ${o.kind === 'queue' ? consumers(page, o) : nothing}
    ${o.kind === 'stream' && queue?.consumer_details ? streamConsumers(page, queue.consumer_details) : nothing}
    ${o.group_list?.length || o.kind === 'topic' ? groups(page, o) : nothing}
    ${o.stored_offsets ? storedOffsets(page, o.stored_offsets) : nothing}
    ${bindings ? section('Bindings', bindingsTable(page, bindings, 'source', may.bind),
      may.bind ? html`<button type="button" @click=${() => bind({ vhost: o.vhost, destination: o.name })}>Bind to an exchange</button>` : nothing) : nothing}
    ${o.partition_list?.length > 1 || o.kind === 'topic' ? partitions(page, o, may.browse) : nothing}
    ${sharingSection(page, o, may.administer)}
    <div class="two">${copies(page, o)}${settings(o, queue)}</div>`;
}

function figures(o, queue) {
  const stats = queue?.message_stats;
  return facts(
    o.waiting !== undefined && ['Ready', count(o.waiting), o.change === undefined ? nothing : change(o.change)],
    o.kind !== 'queue' && ['Backlog', count(o.backlog), 'unread by the slowest consumer'],
    o.unacked !== undefined && ['Unacked', count(o.unacked)],
    o.delayed > 0 && ['Delayed', count(o.delayed)],
    o.dead_letters > 0 && ['Waiting dead letters', count(o.dead_letters)],
    o.kind !== 'queue' && ['Stored', atLeast(o, count(o.stored))],
    ['In', rate(o.in)], ['Out', rate(o.out)],
    stats && o.kind === 'queue' && ['Redelivered', rate(stats.redeliver_details?.rate)],
    o.oldest_ms !== undefined && ['Oldest message', lasting(o.oldest_ms)],
    o.bytes !== undefined && [o.tier ? 'Local size' : 'Size', atLeast(o, bytes(o.bytes))],
    o.tier && ['Remote size', atLeast(o, bytes(o.tier.remote_bytes)), `${bytes(o.tier.remote_only_bytes)} only in the bucket`],
    o.tier && ['Upload lag', atLeast(o, bytes(o.tier.upload_lag_bytes))],
    o.kind === 'stream' && o.partition_list?.length === 1 && o.tier && ['First local offset', count(o.partition_list[0].tier?.first_local_offset)]);
}

const consumers = (page, o) => section('Consumers', table(page, {
  caption: 'Consumers', rows: o.consumer_list ?? [], key: c => [c.node, c.address, c.tag].join('\n'),
  empty: html`<p>No consumers.${o.waiting ? html` ${several(o.waiting, 'message is', 'messages are')} ready for delivery.` : nothing}</p>`,
  columns: [
    { name: 'Client', grow: true, cell: c => (c.address ? html`<a href=${to('connections', { name: c.address })}>${c.client || c.address}</a>${
      c.client ? html` <small>${c.address}</small>` : nothing}` : html`<code>${c.tag}</code>`) },
    { name: 'Consumer tag', wide: true, cell: c => html`<code>${c.tag}</code>` },
    { name: 'Node', number: true, wide: true, cell: c => nodeLink(page, c.node) },
    { name: 'State', cell: c => (!c.active ? state('idle', 'standby') : c.free === 0 ? state('warn', 'at prefetch limit') : state('ok', 'active')) },
    { name: 'Unacked', number: true, cell: c => html`${count(c.unacked)}${c.free === undefined ? nothing : html`<small> of ${count(c.unacked + c.free)}</small>`}` },
  ],
}));

/**
 * Returns the section with a stream's consumers of all RabbitMQ protocols.
 * @param {object} page
 * @param {object[]} rows consumers as in the management API
 */
function streamConsumers(page, rows) {
  const connection = c => c.channel_details.connection_name;
  return section('Consumers', table(page, {
    caption: 'Consumers', rows, key: c => `${c.channel_details.name}\n${c.consumer_tag}`, empty: 'No consumers.',
    columns: [
      { name: 'Client', grow: true, cell: c => html`<a href=${to('channels', connection(c))}>${connection(c).split(' -> ')[0]}</a>` },
      { name: 'Consumer tag', wide: true, cell: c => html`<code>${c.consumer_tag}</code>` },
      { name: 'State', cell: c => (c.active ? state('ok', 'active') : state('idle', 'standby')) },
    ],
  }));
}

const groups = (page, o) => section('Consumer groups', table(page, {
  caption: 'Groups', rows: o.group_list ?? [], key: g => g.name, empty: 'No consumer groups have committed offsets.',
  columns: [
    { name: 'Group', grow: true, cell: g => html`<a href=${toGroup({ ...g, protocol: o.protocol })}>${g.name}</a>` },
    { name: 'Lag', number: true, cell: g => count(g.lag) },
    { name: 'Lag age', number: true, cell: g => lasting(g.lag_ms) },
  ],
}));

/**
 * Returns the section with the offsets that a stream's consumers have stored.
 * @param {object} page
 * @param {{name: string, offset: number, lag: number}[]} rows
 */
function storedOffsets(page, rows) {
  return section('Stored offsets', table(page, {
    caption: 'Stored offsets', rows, key: row => row.name,
    columns: [
      { name: 'Consumer name', grow: true, cell: row => row.name },
      { name: 'Offset', number: true, cell: row => count(row.offset) },
      { name: 'Lag', number: true, cell: row => count(row.lag) },
    ],
  }));
}

/** Returns a partition's name, as a link to its messages if the user may read them. */
function partitionLink({ page: place, args, query: q }, p, browsable) {
  const name = p.name ?? p.partition;
  const address = to(place, ...args, { protocol: q.protocol, view: 'messages', partition: p.partition });
  return browsable ? html`<a href=${address}>${name}</a>` : name;
}

const partitions = (page, o, browsable) => section(partitionTerm(o.protocol) + 's', table(page, {
  caption: partitionTerm(o.protocol) + 's', rows: o.partition_list ?? [], key: p => p.stream ?? p.partition,
  columns: [
    { name: partitionTerm(o.protocol), cell: p => partitionLink(page.route, p, browsable) },
    { name: 'Leader', cell: p => (p.leader ? nodeLink(page, p.leader, `node ${p.leader}`) : state('bad', 'none')) },
    { name: 'Replicas', wide: true, cell: p => (p.copies ?? []).map((c, i) => html`${i ? ', ' : ''}${copyState(c, `node ${c.node}`)}`) },
    { name: 'First offset', number: true, wide: true, cell: p => count(p.first) },
    o.tier && { name: 'First local offset', number: true, wide: true, cell: p => count(p.tier?.first_local_offset) },
    { name: 'End offset', number: true, cell: p => count(p.end) },
    { name: o.tier ? 'Local size' : 'Size', number: true, cell: p => bytes(p.bytes) },
    o.tier && { name: 'Remote size', number: true, wide: true, cell: p => bytes(p.tier?.remote_bytes) },
    o.tier && { name: 'Upload lag', number: true, wide: true, cell: p => bytes(p.tier?.upload_lag_bytes) },
  ].filter(Boolean),
}));

const copyState = (c, word) => (c.state === 'dead' ? state('bad', word ?? 'down') : c.state === 'behind' ? state('warn', word ?? 'lagging')
  : state('ok', word ?? (c.leads ? 'leader' : 'in sync')));

/** What the copies are good for. */
function meaning(p) {
  const kept = p.loses_nothing ? ' No acknowledged messages would be lost.' : ' Messages stored only on that node would be lost if its disk failed.';
  if (p.state === 'unknown') return `Configured with ${p.text}. Fault tolerance is unknown because other nodes did not report their status.`;
  if (p.state === 'down') return `Configured with ${p.text}.`;
  if (p.state === 'single') return `Configured with ${p.text}. The failure of a single node can make it unavailable.${kept}`;
  if (p.state === 'at_risk') return `Configured with ${p.text}. Another node failure would make it unavailable.${kept}`;
  return `Configured with ${p.text}. It can tolerate ${several(p.survives, 'node failure')}.${kept}`;
}

function copies(page, o) {
  const list = o.copies ?? [];
  const drill = page.may('administrator') && !o.shared_from ? html`<a class="button" href=${to('durability', { protocol: o.protocol, vhost: o.vhost, drill: o.name })}>Run drill</a>` : nothing;
  return section('Replicas', html`${list.length ? table(page, {
    caption: 'Replicas', rows: list, key: c => c.node,
    columns: [
      { name: 'Node', cell: c => nodeLink(page, c.node, `node ${c.node}`) },
      { name: 'State', cell: c => copyState(c) },
      { name: 'Lag', number: true, cell: c => (c.leads || c.behind === undefined ? none : html`${count(c.behind)}${c.state === 'in_sync' || !c.behind_ms ? nothing : html`<small> for ${lasting(c.behind_ms)}</small>`}`) },
    ],
  }) : nothing}
  ${o.promise ? html`<p class="quiet">${meaning(o.promise)}</p>` : nothing}`, drill);
}

const modes = { single: 'none (single replica)', mirror: 'all in-sync replicas', majority: 'majority (Raft)', insync: 'in-sync replicas',
  primary: 'master with slaves', pair: 'synchronous slaves' };

/** What every protocol's queues and topics have, in words; the rest under the names that clients know. */
const said = ({ mode, copies, min_in_sync: least, flush, retention_ms: kept, compacted,
  tiered, local_retention_ms: localMs, local_retention_bytes: localBytes, ...rest }) => ({
  Replication: mode && (modes[mode] ?? mode), Replicas: copies, 'Minimum in-sync replicas': copies > 1 ? least : undefined,
  'Flushed to disk': flush && (flush === 'each' ? 'before each acknowledgment' : 'in the background'), Retention: kept && exactly(kept),
  'Tiered storage': tiered, 'Local retention': localMs && exactly(localMs), 'Local size limit': localBytes && bytes(localBytes),
  Compacted: compacted, ...rest });

function settings(o, queue) {
  const policy = queue?.policy && { Policy: html`<a href=${to('policies', o.vhost, queue.policy)}>${queue.policy}</a>`, ...queue.effective_policy_definition };
  const known = { ...(queue?.arguments ?? {}), ...policy, ...said(o.settings ?? {}) };
  return section('Settings', Object.keys(known).length ? html`<div class="inside">${pairs(known)}</div>` : html`<p class="quiet">All settings have their default values.</p>`);
}
