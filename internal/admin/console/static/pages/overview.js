// Is anything wrong? First what is broken, then what gets worse, then the totals.
import { html, nothing } from '../lit/lit-html.js';
import { charts } from '../history.js';
import { facts, nodeLink, notice, section, state } from '../parts.js';
import { protocols, topicProtocols } from '../protocols.js';
import { to, toGroup, toObject } from '../route.js';
import { table } from '../table.js';
import { ago, bytes, change, count, none, outages, rate, sentence, several } from '../text.js';
import { nextSteps } from './nextsteps.js';
import { repairs } from './nodes.js';

export const title = 'Overview';

export async function load(get, route, page) {
  const overview = await get('trine/v1/overview');
  learnRisks(get, overview, page).catch(() => {}); // nobody waits for it; it is asked again with the next figures
  return overview;
}

const first = 3; // that are named of each node
const riskAge = 30_000;
const alive = ({ nodes }) => nodes.filter(n => n.state !== 'dead' && n.state !== 'silent');

/** The nodes and zones that may fail next, each with its query for the risk report. */
const candidates = o => [
  ...alive(o).map(({ node }) => ({ node, query: `without=${node}` })),
  ...(o.zones ?? []).map(zone => ({ zone, query: `zone=${encodeURIComponent(zone)}` }))];

/** Asks what each failure would mean. An answer is reused only while the cluster stays healthy and unchanged. */
async function learnRisks(get, overview, { state: kept, draw }) {
  const now = JSON.stringify([overview.verdict, overview.nodes.map(n => [n.node, n.state]), overview.counts, overview.zones]);
  if (overview.verdict === 'ok' && kept.risks?.now === now && Date.now() - kept.risks.at < riskAge) return;
  if (kept.risks?.verdict === 'ok' && overview.verdict !== 'ok') kept.risks = undefined; // it would claim too much
  const answers = await Promise.all(candidates(overview).map(async ({ query }) => [query, await get(`trine/v1/streams/risk?${query}&max=${first}`)]));
  kept.risks = { now, verdict: overview.verdict, at: Date.now(), of: Object.fromEntries(answers) };
  draw();
}

export function view(o, page) {
  const made = o.missing?.includes('objects') || Object.values(o.totals ?? {}).some(t => t.objects);
  return html`
    <h1 tabindex="-1" class="unseen">Overview</h1>
    ${verdict(o, page)}
    ${nextSteps(o, page)}
    ${o.recent_loss ? notice('warn', html`<p>Within the last hour, ${o.recent_loss}.</p>`) : nothing}
    ${repairs(o)}
    ${incomplete(o)}
    ${o.warnings?.length ? notice('warn', o.warnings.map(w => html`<p><b>Warning:</b> ${w.text}.</p>`)) : nothing}
    ${o.missing?.includes('objects') ? nothing : figures(o)}
    ${made ? html`<div class="two">${next(o, page)}${looks(o, page)}</div>` : empty(o)}
    ${page.may('monitoring') ? charts(page, 'cluster') : nothing}
    ${made && !o.missing?.includes('objects') ? byProtocol(o, page) : nothing}`;
}

const partNames = { objects: 'queues and topics', clients: 'clients', look: 'consumer lag', history: 'history', refused_10m: 'rejected requests' };

/** What is missing from this page because nodes did not answer in time. */
function incomplete(o) {
  const missing = [...(o.unanswered ?? []).map(n => `the replicas on node ${n}`), ...(o.missing ?? []).map(part => partNames[part] ?? part)];
  return missing.length ? notice('warn', html`<p>Some data was not reported in time and is missing from this page: ${missing.join(', ')}.</p>`) : nothing;
}

/** What would stop, and what would be lost, if a node or a zone failed now. */
function next(o, page) {
  const unknown = r => (r.unknown_count ? state('warn', `unknown for ${count(r.unknown_count)}`) : nothing);
  const which = (r, n, all) => (n === undefined ? none : n ? html`<b>${count(n)}</b> <small class="wide">${all.map((one, i) =>
    html`${i ? ', ' : ''}${one.kind ? html`<a href=${toObject(one)}>${one.name}</a>` : one.name}`)}${n > all.length ? ' …' : ''}</small> ${unknown(r)}`
    : r.unknown_count ? unknown(r) : state('ok', 'none'));
  const stops = r => (o.old ? 'already without quorum' : !r.metadata_stops ? which(r, r.stops_count, r.stops)
    : html`${state('bad', 'metadata')} ${r.stops_count ? html`and ${which(r, r.stops_count, r.stops)}` : nothing}`);
  const rows = candidates(o).map(c => ({ ...c, ...page.state.risks?.of[c.query] }));
  const name = r => (r.zone !== undefined ? `Zone ${r.zone}`
    : nodeLink(page, r.node, `Node ${r.node}`));
  const title = `If ${alive(o).length < o.nodes.length ? 'another' : 'a'} node ${o.zones ? 'or zone ' : ''}fails`;
  return section(title, [table(page, { caption: title, rows, key: r => r.query, columns: [
    { name: o.zones ? 'Node or zone' : 'Node', short: true, cell: name },
    { name: 'Becomes unavailable', cell: stops },
    { name: 'Loses messages if the disk fails', cell: r => which(r, r.loses_count, r.loses) },
  ] }), bucketRisk(rows.find(r => r.bucket)?.bucket)]);
}

/** What a failure of the bucket would do, if any topic uses tiered storage. */
const bucketRisk = b => (!b ? nothing : html`<p class="quiet"><b>Tiered storage:</b> ${several(b.unreadable_count, 'partition has', 'partitions have')}
  ${bytes(b.remote_only_bytes)} only in the bucket${b.unknown_count ? ` (unknown for ${count(b.unknown_count)} more)` : ''}. ${b.effect}</p>`);

/** What is wrong and what it means, or that nothing is. */
function verdict(o, page) {
  const { ok = 0, single = 0, at_risk: risk = 0, down = 0, unknown = 0 } = o.counts ?? {};
  const all = ok + single + risk + down + unknown;
  const causes = (o.causes ?? []).map(c => html`<p><b>${sentence(c.text)}</b></p>`);
  const told = ['dead', 'silent', ...(o.causes ?? []).map(c => c.kind)];
  const bad = risk || down;
  const link = page.may('monitoring') && (bad || single)
    ? html`<a class="button" href=${to('durability', { state: down ? 'down' : risk ? 'at_risk' : 'single' })}>View details</a>` : nothing;
  if (o.verdict === 'ok') {
    const lagging = o.look?.find(l => l.kind !== 'node');
    const details = lagging ? html`<a class="button" href=${lookLink(lagging)}>View details</a>` : link;
    return notice(lagging ? 'warn' : 'ok', html`<p><b>The cluster is healthy${lagging ? ', but consumers are falling behind' : ''}.</b> ${several(o.nodes.length, 'node is', 'nodes are')} up${
      all ? html`, and ${several(all, 'queue or topic is', 'queues and topics are')} available` : nothing}.${
      single ? html` ${several(single, 'depends', 'depend')} on a single node.` : nothing}</p>${causes}`, details);
  }
  return notice(o.verdict === 'degraded' && !down ? 'warn' : 'bad', html`
    ${o.nodes.filter(n => outages[n.state]).map(n => html`<p><b>Node ${n.node} ${outages[n.state]}</b>${n.since ? html` (for ${ago(n.since)})` : nothing}.</p>`)}
    ${causes}
    ${(o.reasons ?? []).filter(r => !told.includes(r.kind)).map(r => html`<p>${reason(r)}</p>`)}
    ${o.old || o.verdict === 'unknown' ? html`<p>Without a majority of the cluster, this page may be out of date.</p>` : nothing}`, bad ? link : nothing);
}

const named = { down: 'down', leader_unreachable: 'not available through this node', read_only: 'read-only', at_risk: 'at risk' };
const perPartition = { one_copy: 'under-replicated', one_zone: 'not zone-redundant', unknown: 'in an unknown state', damaged: 'damaged' };

function reason(r) {
  if (named[r.kind]) return `${several(r.count, 'queue or topic is', 'queues and topics are')} ${named[r.kind]}: ${r.because}.`;
  if (perPartition[r.kind]) return `${several(r.count, 'queue or partition is', 'queues and partitions are')} ${perPartition[r.kind]}: ${r.because}.`;
  if (r.kind === 'behind') return `${several(r.count, 'replica is', 'replicas are')} catching up.`;
  if (r.kind === 'disk_short') return `${several(r.count, 'node is', 'nodes are')} low on disk space and rejecting new messages.`;
  return sentence(r.because);
}

/** Formats a number of clients. The overview omits it both if it is zero and if it was not reported in time. */
const clientCount = (o, n) => (o.missing?.includes('clients') ? none : count(n ?? 0));

function figures(o) {
  const last = o.history?.at(-1) ?? {};
  const sum = key => {
    const known = Object.values(o.totals ?? {}).map(t => t[key]).filter(v => v !== undefined);
    return known.length ? known.reduce((a, b) => a + b, 0) : undefined;
  };
  const before = o.history?.findLast(p => p.waiting !== undefined && p.partial === last.partial && p.at < (last.at ?? 0) - 30_000);
  const growth = before && last.waiting !== undefined ? (last.waiting - before.waiting) / ((last.at - before.at) / 1000) : undefined;
  return facts(['In', rate(sum('in'))], ['Out', rate(sum('out'))],
    ['Ready messages', count(sum('waiting')), growth === undefined ? nothing : change(growth)],
    ['Queues and topics', count(sum('objects'))], ['Clients', clientCount(o, sum('distinct_clients')),
      o.refused_10m ? html`<a href="#/events">${count(o.refused_10m)} rejected in the last 10 min</a>` : nothing]);
}

const lookLink = l => (l.kind === 'group' ? toGroup(l) : toObject(l));

function looks(o, page) {
  const backlog = l => l.waiting ?? 0;
  const look = o.look ?? [];
  const rows = [...look.filter(l => l.kind === 'node'), ...(o.outages ?? []).map(l => ({ ...l, down: true })),
    ...look.filter(l => l.kind !== 'node').sort((a, b) => backlog(b) - backlog(a))];
  if (!rows.length && o.missing?.includes('look')) return section('Needs attention', html`<p class="quiet">The request for consumer lag timed out.</p>`);
  if (!rows.length) return section('Needs attention', html`<p class="quiet">No growing queues or lagging consumer groups.</p>`);
  return section('Needs attention', table(page, { caption: 'Needs attention', rows, key: l => [l.kind, l.protocol, l.vhost, l.name, l.down].join('\n'), columns: [
    { name: 'Name', cell: l => html`${l.kind === 'node' ? nodeLink(page, l.name, `Node ${l.name}`) : html`<a href=${lookLink(l)}>${l.name}</a>`}
      <small>${l.kind}${
      l.vhost && l.vhost !== '/' ? `, ${l.vhost}` : ''}</small>` },
    { name: 'Reason', grow: true, cell: l => (l.down ? html`${state('bad', 'Outage:')} ${l.why}` : l.why) },
    { name: 'Backlog', number: true, cell: l => count(l.waiting) },
    { name: 'Growth', number: true, cell: l => change(l.change) },
    { name: 'Duration', number: true, wide: true, cell: l => ago(l.since) },
  ] }));
}

function byProtocol(o, page) {
  return section('By protocol', table(page, { caption: 'By protocol', rows: Object.entries(o.totals), key: ([id]) => id, columns: [
  { name: 'Protocol', short: true, cell: ([id]) => html`<a href=${to('queues', { protocol: id })}>${protocols[id] ?? id}</a>` },
  { name: 'Queues and topics', number: true, cell: ([, t]) => count(t.objects) },
  { name: 'Ready', number: true, cell: ([, t]) => count(t.waiting) },
  { name: 'In', number: true, cell: ([, t]) => rate(t.in) },
  { name: 'Out', number: true, cell: ([, t]) => rate(t.out) },
  { name: 'Clients', number: true, wide: true, cell: ([, t]) => clientCount(o, t.distinct_clients) },
] }));
}

/** Suggests a first message, with the address that this node advertises to kcat. */
function empty(o) {
  const address = o.addresses?.[topicProtocols[0]]?.replace(/^(?=:)/, location.hostname);
  return section('No queues or topics yet', html`<div class="inside stack">
    <p>Connect a client to this node, or <a href="#/queues">create a queue</a> in the console.</p>
    ${address ? html`<p>For example, send and receive a message with kcat:</p>
    <pre>echo hello | kcat -P -b ${address} -t greetings
kcat -C -b ${address} -t greetings -e</pre>` : nothing}</div>`);
}
