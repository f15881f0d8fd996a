// @ts-check
// One client of any protocol: what it consumes, and which messages it has not acknowledged.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, Refusal } from '../api.js';
import { crumbs, facts, pairs, section, state } from '../parts.js';
import { queueProtocol } from '../protocols.js';
import { ask as query, to, toGroup, toObject } from '../route.js';
import { table } from '../table.js';
import { ago, count, none } from '../text.js';
import { close, connectionsOf, flow, mayClose, protocolOf, qualifiedUser } from './clients.js';

/** @import { MonitorClient, MonitorDetail, MonitorGroup, MonitorPageMonitorClient } from 'trine-api' */
/** @typedef {{ name: string, group?: string, partitions?: string, unacked?: number, backlog?: number }} Source */

export const title = 'Client';

const describedMax = 20; // queues whose figures are requested

export async function load(get, { args: [node, id] }) {
  const find = fresh => get('trine/v1/clients' + query({ connection: `${node}/${id}`, merge: true, fresh }));
  /** @type {MonitorPageMonitorClient} */
  let list = await find(false);
  if (!list.items?.length) list = await find(true);
  const client = list.items?.[0];
  if (!client) throw new Refusal(404, 'The client has disconnected.');
  return { client, sources: await (client.protocol === queueProtocol ? queuesOf(get, client) : topicsOf(get, client)) };
}

/**
 * @param {MonitorClient} c
 * @returns {Promise<Source[]>}
 */
const queuesOf = (get, c) => Promise.all([...new Set(c.reads?.map(r => r.name))].sort().map(async (name, i) => {
  /** @type {MonitorDetail | undefined} */
  const queue = i < describedMax ? await maybe(get('trine/v1/object' + query({ protocol: c.protocol, vhost: c.vhost, name }))) : undefined;
  const own = queue?.consumer_list?.filter(consumer => consumer.node === c.node && consumer.address === c.address);
  return { name, backlog: queue?.backlog, unacked: own?.length ? own.reduce((sum, consumer) => sum + consumer.unacked, 0) : undefined };
}));

/**
 * Returns the topics of which the client's groups have assigned partitions to it.
 * @param {MonitorClient} c
 * @returns {Promise<Source[]>}
 */
async function topicsOf(get, c) {
  const names = new Set([c.group, ...(c.reads ?? []).map(r => r.group)].filter(Boolean));
  /** @type {(MonitorGroup | undefined)[]} */
  const groups = await Promise.all([...names].map(name => maybe(get('trine/v1/group' + query({ protocol: c.protocol, name })))));
  const host = c.connections ? c.address : c.address.replace(/:\d+$/, '').replace(/[[\]]/g, '');
  return groups.filter(g => g !== undefined).flatMap(g => {
    const members = g.members?.filter(m => m.id === c.name || m.client === c.name && m.host === host).map(m => m.id);
    const assigned = (g.partitions ?? []).filter(p => p.member && members?.includes(p.member));
    return [...Map.groupBy(assigned, p => p.topic)].map(([name, partitions]) => ({
      name, group: g.name, partitions: partitions.map(p => (p.broker ? `${p.broker}:${p.partition}` : p.partition)).join(', '),
      backlog: partitions.every(p => p.lag !== undefined) ? partitions.reduce((sum, p) => sum + (p.lag ?? 0), 0) : undefined,
    }));
  });
}

/** @param {{ client: MonitorClient, sources: Source[] }} data */
export function view({ client: c, sources }, page) {
  const queues = c.protocol === queueProtocol;
  const details = c.variant ? to('channels', `${c.address} -> ${c.server}`) : to('channels', { name: `${c.address} ` });
  const link = (/** @type {Source} */ s) => html`<a href=${toObject({ protocol: c.protocol, vhost: c.vhost, name: s.name })}>${s.name}</a>`;
  return html`
    ${crumbs(['Clients', '#/connections'])}
    <div class="head"><h1 tabindex="-1">${c.name || c.address}</h1>${c.blocked ? state('warn', 'blocked') : nothing}
      <div class="buttons">${queues ? html`<a class="button" href=${details}>${c.variant ? 'Protocol details' : 'Channels'}</a>` : nothing}
        ${c.variant?.includes('MQTT') && page.may('monitoring') ? html`<a class="button" href=${to('sessions', { name: c.name })}>View its session</a>` : nothing}
        ${mayClose(page, c) ? html`<button type="button" @click=${() => close(c, '#/connections')}>Close…</button>` : nothing}</div></div>
    ${facts(['Protocol', protocolOf(c)], c.unacked !== undefined && ['Unacked', count(c.unacked)], ['In', flow(c.in)], ['Out', flow(c.out)], ['Age', ago(c.since)])}
    ${section('Consumes', table(page, {
      caption: 'Consumes', rows: sources, key: s => `${s.group}\n${s.name}`,
      empty: queues ? 'This client has no consumers.' : 'No consumer group has assigned partitions to this client.',
      columns: [
        { name: queues ? 'Queue' : 'Topic', grow: true, cell: link },
        ...queues ? [{ name: 'Unacked', number: true, cell: s => count(s.unacked) }] : [
          { name: 'Group', cell: s => html`<a href=${toGroup({ protocol: c.protocol, name: s.group })}>${s.group}</a>` },
          { name: 'Partitions', wide: true, cell: s => s.partitions }],
        { name: 'Backlog', number: true, cell: s => count(s.backlog) },
      ],
    }))}
    ${section('Details', html`<div class="inside">${pairs({ User: qualifiedUser(c) || none, 'Virtual host': c.vhost, Software: c.software,
      Connections: connectionsOf(c).map(one => `${one.address} to node ${one.node}`).join(', ') })}</div>`)}`;
}
