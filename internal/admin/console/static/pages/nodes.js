// All nodes: which are there, what they lead, what they have left.
import { html, nothing } from '../lit/lit-html.js';
import { maybe } from '../api.js';
import { ask } from '../dialog.js';
import { notice, section, state } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { ago, bytes, count, lasting, moment, none, outages, sentence, several } from '../text.js';
import { nextSteps } from './nextsteps.js';

export const title = 'Nodes';

/** The nodes, each with what RabbitMQ's API says of its machine. */
export async function nodesOf(get) {
  const [nodes, machines] = await Promise.all([get('trine/v1/nodes?all=1'), maybe(get('nodes?columns=' + columns))]);
  for (const n of nodes) n.machine = machines?.find(m => numberOf(m.name) === n.node && m.running) ?? {};
  return nodes;
}

export async function load(get) {
  const [nodes, events] = await Promise.all([nodesOf(get), maybe(get('trine/v1/events?kind=node&max=10'))]);
  return [nodes, events, await outageOf(get, nodes)];
}

/** Returns the overview, which has the next steps, if a node is unavailable or has a fault. */
export const outageOf = (get, nodes) => (nodes.some(n => outages[n.state] || n.causes) ? maybe(get('trine/v1/overview')) : undefined);

const columns = ['name', 'running', 'uptime', 'mem_used', 'mem_limit', 'mem_alarm', 'disk_free', 'disk_free_limit',
  'disk_free_alarm', 'fd_used', 'fd_total', 'sockets_used', 'proc_used'].join();

/** The number in a name as RabbitMQ's API has it: trine@node2. */
export const numberOf = name => Number(/(\d+)$/.exec(name)?.[1]);

const tones = { alive: 'ok', leaving: 'warn', draining: 'warn', silent: 'warn', alone: 'bad', dead: 'bad', removed: 'idle' };
const words = { leaving: 'stopping', silent: 'unreachable', alone: 'no quorum', dead: 'down' };

const conditions = { disk_stalled: ['bad', 'disk stalled'], disk_full: ['bad', 'disk full'], disk_slow: ['warn', 'disk slow'],
  network_slow: ['warn', 'network slow'], cpu_slow: ['warn', 'short of CPU time'],
  isolated: ['bad', 'isolated'], unreachable: ['warn', 'partially connected'], large_packets_lost: ['bad', 'large packets lost'],
  clock_wrong: ['warn', 'wrong clock'], probation: ['warn', 'not yet eligible to lead'] };

/** A node's state, or for a running node its worst fault. */
export const nodeState = n => state(...(n.state === 'alive' && conditions[n.causes?.[0].kind]
  || n.state === 'dead' && n.not_responding && ['bad', 'not responding']
  || [tones[n.state] ?? 'idle', words[n.state] ?? n.state]));

/** Returns for how long a node has been up or down. The start of a drain or of a fault is not known. */
export const stateAge = n => (n.since && (outages[n.state] || n.state === 'alive' && !n.causes) ? html`<small>for ${ago(n.since)}</small>` : nothing);

/** The faults of running nodes. A broken link is listed at both of its ends, and shown once. */
export function causes(nodes) {
  const all = nodes.flatMap(n => n.causes ?? []);
  if (!all.length) return nothing;
  return notice(all.some(c => conditions[c.kind]?.[0] === 'bad') ? 'bad' : 'warn',
    [...new Set(all.map(c => c.text))].map(text => html`<p>${sentence(text)}</p>`));
}

/** The automatic repair of nodes that are down: when it begins, that it is running, or why it cannot. */
export const repairs = o => (o?.repairs ?? []).filter(r => !r.minor).map(r => notice(r.state === 'completed' ? 'ok' : 'warn', html`<p><b>${sentence(r.text)}</b></p>
  ${(r.obstacles ?? []).map(obstacle => html`<p>${sentence(obstacle.text)}</p>`)}`));

export const diskFree = n => {
  const free = n.disk_free ?? n.machine?.disk_free;
  return free === undefined ? none : html`${bytes(free)}${n.disk_short || n.machine?.disk_free_alarm ? html` ${state('bad', 'full')}` : nothing}`;
};

const behind = n => (n.catching_up?.copies
  ? html`${several(n.catching_up.copies, 'replica')}, ${several(n.catching_up.records, 'record')}`
  : n.copies_behind ? several(n.copies_behind, 'replica') : none);

export function view([nodes, events, overview], page) {
  const there = nodes.filter(n => n.state !== 'removed');
  const gone = there.filter(n => outages[n.state]);
  return html`
    <div class="head"><h1 tabindex="-1">Nodes</h1>
      <div class="buttons"><a class="button" href=${to('brokers')}>RocketMQ brokers</a>
        ${page.may('administrator') ? html`<button type="button" @click=${balance}>Rebalance leaders</button>` : nothing}</div></div>
    ${gone.length ? notice('bad', html`${gone.length === 1 ? `Node ${gone[0].node} ${outages[gone[0].state]}`
      : `${gone.length} of ${there.length} nodes are unavailable: ${gone.map(n => n.node).join(', ')}`}.`,
      html`<a class="button" href=${to('durability', { state: ['down', 'at_risk'].find(s => overview?.counts?.[s]) })}>View affected queues and topics</a>`) : nothing}
    ${causes(there)}
    ${nextSteps(overview, page)}
    ${repairs(overview)}
    ${table(page, {
      caption: 'Nodes', rows: there, key: n => n.node, sort: 'node',
      columns: [
        { name: 'Node', short: true, sort: 'node', by: n => n.node, cell: n => html`<a href=${to('nodes', n.node)}>Node&nbsp;${n.node}</a>${n.rack ? html` <small>${n.rack}</small>` : nothing}` },
        { name: 'State', sort: 'state', by: n => n.state, cell: n => html`${nodeState(n)} ${stateAge(n)}` },
        { name: 'Leaders', number: true, sort: 'leads', by: n => n.streams_led, cell: n => count(n.streams_led) },
        { name: 'Replicas', number: true, wide: true, sort: 'copies', by: n => n.copies, cell: n => count(n.copies) },
        { name: 'Catching up', wide: true, cell: n => (outages[n.state] ? none : behind(n)) },
        { name: 'Disk free', number: true, sort: 'disk', by: n => n.disk_free ?? n.machine.disk_free, cell: diskFree },
        { name: 'Memory', number: true, wide: true, sort: 'memory', by: n => n.machine.mem_used,
          cell: n => (n.machine.mem_used ? html`${bytes(n.machine.mem_used)}<small> of ${bytes(n.machine.mem_limit)}</small>` : none) },
        { name: 'Open files', number: true, wide: true, sort: 'files', by: n => n.machine.fd_used, cell: n => count(n.machine.fd_used) },
        { name: 'Uptime', number: true, wide: true, sort: 'up', by: n => n.machine.uptime, cell: n => lasting(n.machine.uptime) },
        { name: 'Release', wide: true, cell: n => n.release ?? none },
      ],
    })}
    ${events?.items.length ? section('Recent events', table(page, {
      caption: 'Recent events', rows: events.items, key: e => e.at + e.text,
      columns: [{ name: 'Time', short: true, cell: e => html`<time>${moment(e.at)}</time>` }, { name: 'Event', grow: true, cell: e => e.text }],
    })) : nothing}`;
}

const balance = () => ask({
  title: 'Rebalance leaders', action: 'Rebalance leaders',
  text: 'Redistributes the leaders of queues and partitions across the nodes. Clients stay connected. Each queue or partition pauses for a few milliseconds while its leadership is transferred.',
  requests: () => ({ method: 'POST', path: 'rebalance/queues' }), done: 'Started to rebalance the leaders.',
});
