// One node: what it has, where clients reach it, and how everything leaves it.
import { html, nothing } from '../lit/lit-html.js';
import { Refusal } from '../api.js';
import { ask } from '../dialog.js';
import { charts } from '../history.js';
import { crumbs, facts, menu, notice, pairs, section } from '../parts.js';
import { listeners } from '../protocols.js';
import { to, toObject } from '../route.js';
import { table } from '../table.js';
import { bytes, count, lasting, outages, several } from '../text.js';
import { nextSteps } from './nextsteps.js';
import { causes, diskFree, nodeState, nodesOf, numberOf, outageOf, stateAge } from './nodes.js';

export const title = route => `Node ${numberOf(route.args[0]) || route.args[0]}`;

export async function load(get, route) {
  const number = numberOf(route.args[0]);
  const nodes = await nodesOf(get);
  const node = nodes.find(n => n.node === number);
  if (!node) throw new Refusal(404, 'Node not found.');
  const quorum = !nodes.some(n => n.state === 'alone'); // the progress of a drain requires it
  const progress = quorum && node.draining && node.state !== 'removed' ? get(`trine/v1/nodes/leaving?node=${number}`) : undefined;
  const [left, overview] = await Promise.all([progress?.catch(problem => ({ problem })), outageOf(get, nodes)]);
  return { node, nodes, left, overview };
}

const names = { ...listeners, http: 'HTTP', https: 'HTTPS', link: 'Cluster traffic' };

/**
 * Returns the title and the value of an advertised address. The console's addresses are links.
 * @param {[string, string]} entry The listener's key and its address.
 */
function addressRow([key, address]) {
  const isConsole = key === 'http' || key === 'https';
  const value = isConsole ? html`<a href=${`${key}://${address}/${location.hash}`}>${address}</a>` : address;
  return [names[key] ?? key, value];
}

export function view({ node: n, nodes, left, overview }, page) {
  const m = n.machine;
  return html`
    ${crumbs(['Nodes', '#/nodes'])}
    <div class="head"><h1 tabindex="-1">Node ${n.node}</h1>${nodeState(n)}${stateAge(n)}
      ${page.may('administrator') && n.state !== 'removed' ? html`<div class="buttons">${actions(n, nodes)}</div>` : nothing}</div>
    ${causes([n])}
    ${nextSteps(overview, page)}
    ${left ? leaving(n, left) : nothing}
    ${facts(['Leaders', count(n.streams_led), 'queues and partitions'], ['Replicas', count(n.copies)], ['Disk free', diskFree(n)],
      m.mem_used && ['Memory', bytes(m.mem_used), `of ${bytes(m.mem_limit)}`], m.fd_used && ['Open files', count(m.fd_used), `of ${count(m.fd_total)}`],
      m.uptime && ['Uptime', lasting(m.uptime)])}
    ${n.witness || n.state === 'removed' || !page.may('monitoring') ? nothing : charts(page, 'node', { node: n.node })}
    ${n.catching_up ? late(n, page) : nothing}
    <div class="two">
      ${section('Advertised addresses', html`<div class="inside">${pairs(Object.fromEntries(
        Object.entries(n.addresses ?? {}).map(addressRow)))}</div>`)}
      ${section('Details', html`<div class="inside">${pairs({ Release: n.release, Rack: n.rack, 'Event loops': n.event_loops, 'Metadata voter': n.voter,
        'Metadata leader': n.leads, Witness: n.witness, 'Disk ID': n.disk, 'Run ID': n.run })}</div>`)}
    </div>`;
}

/** Copies on this node that lack messages, those that lack most first. */
const late = ({ catching_up: c }, page) => section('Lagging replicas', html`${table(page, {
  caption: 'Lagging replicas', rows: c.worst ?? [], key: w => [w.protocol, w.vhost, w.name, w.part].join('\n'), columns: [
    { name: 'Name', grow: true, cell: w => html`${['queue', 'stream', 'topic'].includes(w.kind) ? html`<a href=${toObject(w)}>${w.name}</a>` : w.name}
      ${w.vhost && w.vhost !== '/' ? html`<small>${w.vhost}</small>` : nothing}` },
    { name: 'Partition', cell: w => w.part ?? '' },
    { name: 'Lag', number: true, cell: w => count(w.records) },
    { name: 'Lag age', number: true, cell: w => lasting(w.ms) },
  ] })}${c.copies > (c.worst?.length ?? 0) ? html`<p class="quiet">Showing ${count(c.worst?.length ?? 0)} of ${several(c.copies, 'lagging replica')}.</p>` : nothing}`);

function leaving(n, left) {
  if (left.problem) return notice('warn', `The progress of the drain is unknown: ${left.problem.message}`);
  if (left.empty) return notice('ok', `Node ${n.node} is drained. You can stop and remove it.`);
  const stuck = left.stuck.slice(0, 3).map(s => `${s.label ?? s.stream} (${s.why})`).join('; ');
  const advice = left.safe_to_stop ? 'It is safe to stop: it leads nothing, and all queues and topics stay available without it.'
    : 'It is not safe to stop yet: some queues or topics still depend on it.';
  return notice(left.safe_to_stop ? 'ok' : 'warn', html`<p><b>Draining node ${n.node}.</b> ${outages[n.state] ? nothing : advice}</p>
    <p>It still has ${several(left.copies, 'replica')}, and leads ${count(left.leads)}.</p>
    ${stuck ? html`<p>${several(left.held, 'replica')} cannot be moved: ${stuck}.</p>
      <p>Before you can remove the node, add another one, or drain it again and drop those replicas.</p>` : nothing}`);
}

const drainRequest = body => ({ method: 'POST', path: 'trine/v1/nodes/drain', body });

const drain = n => ask({
  title: `Drain node ${n.node}`, action: `Drain node ${n.node}`,
  text: html`<p>This transfers the node's leaderships, and then moves its replicas. MQTT clients are disconnected, and must reconnect to
    another node. Other clients stay connected. You can cancel the drain at any time.</p>
    <p>A replica can move only to a node that has no replica of the same queue or partition. If there is no such node, it stays here.</p>`,
  fields: [{ name: 'fewer', type: 'checkbox', label: 'Drop replicas that cannot be moved to another node', help: 'The affected queues and topics will have one less replica.' }],
  requests: v => drainRequest({ node: n.node, fewer_copies: v.fewer }), done: `Started to drain node ${n.node}.`,
});

const cancelDrain = n => ask({
  title: `Cancel the drain of node ${n.node}`, action: 'Return to service',
  requests: () => drainRequest({ node: n.node, back: true }), done: `Node ${n.node} is back in service.`,
});

const remove = n => ask({
  title: `Permanently remove node ${n.node}`, action: `Remove node ${n.node}`, danger: true, type: `node ${n.node}`,
  text: 'Drain the node first. To rejoin the cluster later, it must start with an empty data directory.',
  fields: [n.state === 'dead' && { name: 'force', type: 'checkbox', label: 'Remove it although it still has replicas',
    help: 'Messages that only this node has will be lost.' }],
  requests: v => ({ method: 'POST', path: 'trine/v1/nodes/remove', body: { node: n.node, force: v.force } }), next: () => to('nodes'),
});

function actions(n, nodes) {
  const others = nodes.some(o => o.node !== n.node && o.state === 'alive');
  return html`${n.draining ? html`<button type="button" @click=${() => cancelDrain(n)}>Cancel drain</button>` : nothing}
    ${others ? html`<button type="button" @click=${() => drain(n)}>${n.draining ? 'Drain again' : 'Drain'}</button>` : nothing}
    ${menu('More', [['Remove node…', () => remove(n), true]])}`;
}
