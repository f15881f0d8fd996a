// One node: what it has, where clients reach it, and how everything leaves it.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, post, Refusal } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, facts, menu, notice, pairs, section } from '../parts.js';
import { listeners } from '../protocols.js';
import { to, toObject } from '../route.js';
import { table } from '../table.js';
import { ago, bytes, count, lasting, several } from '../text.js';
import { causes, diskFree, nodeState, nodesOf, numberOf } from './nodes.js';

export const title = route => `Node ${numberOf(route.args[0])}`;

export async function load(get, route) {
  const number = numberOf(route.args[0]);
  const [nodes, left] = await Promise.all([nodesOf(get), maybe(get(`trine/v1/nodes/leaving?node=${number}`))]);
  const node = nodes.find(n => n.node === number);
  if (!node) throw new Refusal(404, 'There is no such node.');
  return { node, nodes, left };
}

const names = { ...listeners, http: 'HTTP', link: 'Other nodes' };

export function view({ node: n, nodes, left }, page) {
  const m = n.machine;
  return html`
    ${crumbs(['Nodes', '#/nodes'])}
    <div class="head"><h1 tabindex="-1">Node ${n.node}</h1>${nodeState(n)}${n.since && !(n.state === 'alive' && n.causes) ? html`<small>for ${ago(n.since)}</small>` : nothing}
      ${page.may('administrator') && n.state !== 'removed' ? html`<div class="buttons">${actions(n, nodes, page)}</div>` : nothing}</div>
    ${causes([n])}
    ${n.state === 'draining' && left ? leaving(n, left) : nothing}
    ${facts(['Leads', count(n.streams_led), 'queues and partitions'], ['Copies', count(n.copies)], ['Disk free', diskFree(n)],
      m.mem_used && ['Memory', bytes(m.mem_used), `of ${bytes(m.mem_limit)}`], m.fd_used && ['Open files', count(m.fd_used), `of ${count(m.fd_total)}`],
      m.uptime && ['Uptime', lasting(m.uptime)])}
    ${n.catching_up ? late(n, page) : nothing}
    <div class="two">
      ${section('Addresses that clients are told', html`<div class="inside">${pairs(Object.fromEntries(
        Object.entries(n.addresses ?? {}).map(([k, v]) => [names[k] ?? k, k === 'http' ? html`<a href=${`//${v}/${location.hash}`}>${v}</a>` : v])))}</div>`)}
      ${section('About', html`<div class="inside">${pairs({ Release: n.release, Rack: n.rack, 'Votes on metadata': n.voter,
        'Leads metadata': n.leads, Witness: n.witness, Disk: n.disk, Run: n.run })}</div>`)}
    </div>`;
}

/** Copies on this node that lack messages, those that lack most first. */
const late = ({ catching_up: c }, page) => section('Copies that are behind', html`${table(page, {
  caption: 'Copies that are behind', rows: c.worst ?? [], key: w => [w.protocol, w.vhost, w.name, w.part].join('\n'), columns: [
    { name: 'Of', grow: true, cell: w => (['queue', 'stream', 'topic'].includes(w.kind) ? html`<a href=${toObject(w)}>${w.name}</a>` : w.name) },
    { name: 'Partition', cell: w => w.part ?? '' },
    { name: 'Messages', number: true, cell: w => count(w.records) },
    { name: 'Behind for', number: true, cell: w => lasting(w.ms) },
  ] })}${c.copies > (c.worst?.length ?? 0) ? html`<p class="quiet">These are the first of ${count(c.copies)}.</p>` : nothing}`);

function leaving(n, left) {
  if (left.empty) return notice('ok', html`Nobody needs node ${n.node}: it may be stopped and removed.`);
  return notice('warn', html`<p>Everything leaves node ${n.node}: ${several(left.copies, 'copy is', 'copies are')} still there, ${bytes(left.bytes)}.</p>
    ${left.stuck?.length ? html`<p>${several(left.held, 'cannot leave', 'cannot leave')}: ${left.stuck.slice(0, 3).map(s => `${s.stream} (${s.why})`).join('; ')}</p>` : nothing}`);
}

function actions(n, nodes, page) {
  const others = nodes.filter(o => o.node !== n.node && o.state === 'alive').length;
  const drain = () => ask({
    title: `Drain node ${n.node}`, action: `Drain node ${n.node}`,
    text: html`<p>Its ${several(n.copies, 'copy moves', 'copies move')} to ${several(others, 'other node')}, and others lead what it leads. Clients stay connected.
      It can be taken back at any time.</p>`,
    fields: [{ name: 'fewer', type: 'checkbox', label: 'Also where no other node can take a copy', help: 'Those queues and topics have one copy less then.' }],
    run: v => post('trine/v1/nodes/drain', { node: n.node, fewer_copies: v.fewer }),
  }).then(done => done !== undefined && page.refresh());
  const back = () => page.act(() => post('trine/v1/nodes/drain', { node: n.node, back: true }), `Node ${n.node} is used again.`);
  const remove = () => ask({
    title: `Remove node ${n.node} for good`, action: `Remove node ${n.node}`, danger: true, type: `node ${n.node}`,
    text: 'The cluster forgets it. If it comes back, it must join with an empty disk.',
    run: () => post('trine/v1/nodes/remove', { node: n.node }),
  }).then(done => { if (done !== undefined) location.hash = to('nodes'); });
  return html`${n.state === 'draining' ? html`<button type="button" @click=${back}>Use it again</button>`
    : n.state === 'alive' && others ? html`<button type="button" @click=${drain}>Drain</button>` : nothing}
    ${menu('More', [['Remove this node…', remove, true]])}`;
}
