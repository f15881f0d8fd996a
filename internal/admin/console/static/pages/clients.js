// Who is connected, under every protocol.
import { html, nothing } from '../lit/lit-html.js';
import { call, maybe } from '../api.js';
import { ask } from '../dialog.js';
import { filter, nodeLink, nothingYet, notice, state, tabs } from '../parts.js';
import { protocols, queueProtocol } from '../protocols.js';
import { ask as query, to, toClient } from '../route.js';
import { table } from '../table.js';
import { ago, bytes, count, none, several } from '../text.js';
import { remedyAction } from './aclforms.js';

export const title = 'Clients';

const recent = 10 * 60_000;

export async function load(get, { args, query: q }, page) {
  const [list, events] = await Promise.all([get('trine/v1/clients' + query({ name: args[0], ...q, each: undefined, merge: q.each ? undefined : 1 })),
    page.may('monitoring') ? maybe(get('trine/v1/events' + query({ kind: 'refused', since: Date.now() - recent }))) : undefined]);
  return { list, refused: (events?.items ?? []).filter(e => e.at > Date.now() - recent) };
}

/** Connected and refused are two views of who wants something of the broker. */
export const clientTabs = page => tabs('Clients', [['Connected', '#/connections', ['connections', 'clients'].includes(page.route.page)],
  ['Channels', '#/channels', page.route.page === 'channels'],
  page.may('monitoring') && ['MQTT sessions', '#/sessions', page.route.page === 'sessions'],
  ['Retained messages', '#/retained', page.route.page === 'retained'],
  page.may('monitoring') && ['Rejected', '#/events', page.route.page === 'events']]);

export const flow = n => (n === undefined ? none : `${bytes(n)}/s`);

export function view({ list, refused }, page) {
  const times = refused.reduce((n, e) => n + (e.times ?? 1), 0);
  const last = refused[0];
  return html`
    <div class="head"><h1 tabindex="-1">Clients</h1></div>
    ${clientTabs(page)}
    ${last ? notice('warn', html`${several(times, 'request was', 'requests were')} rejected in the last 10 minutes. Most recent, from ${last.user || last.client}: ${last.text}.`,
      html`${remedyAction(page, last)}<a class="button" href="#/events">View all</a>`) : nothing}
    <div class="tools">${filter(page, 'name', 'Name, address or user')}
      <label>Protocol <select @change=${e => page.ask({ protocol: e.target.value || undefined, page: undefined })}><option value="" .selected=${!page.route.query.protocol}>All</option>${
        Object.entries({ ...protocols, mqtt: 'MQTT', stomp: 'STOMP' }).map(([id, name]) =>
          html`<option value=${id} .selected=${page.route.query.protocol === id}>${name}</option>`)}</select></label>
      <label class="check"><input type="checkbox" .checked=${!!page.route.query.each}
        @change=${e => page.ask({ each: e.target.checked ? 1 : undefined, page: undefined })}><span>Show each connection</span></label></div>
    ${table(page, {
      caption: 'Connected clients', rows: list.items, list, key: c => `${c.node}\n${c.id ?? c.address}`,
      empty: nothingYet(page, 'name', html`<p>No clients are connected.</p>`),
      columns: [
        { name: 'Client', sort: 'name', cell: c => html`${nameLink(c)}${c.name ? html` <small>${origin(c)}</small>` : nothing}${
          c.blocked ? html` ${state('warn', 'blocked')}` : nothing}` },
        { name: 'User', sort: 'user', cell: c => qualifiedUser(c) || html`<small>none</small>` },
        { name: 'Protocol', wide: true, short: true, sort: 'protocol', cell: protocolOf },
        { name: 'Software', wide: true, cell: c => c.software ?? none },
        { name: 'Channels', number: true, wide: true, cell: channelsLink },
        { name: 'Node', number: true, wide: true, sort: 'node', cell: c => nodeLinks(page, c) },
        { name: 'In', number: true, wide: true, sort: 'in', cell: c => flow(c.in) },
        { name: 'Out', number: true, wide: true, sort: 'out', cell: c => flow(c.out) },
        { name: 'Unacked', number: true, wide: true, sort: 'unacked', cell: c => count(c.unacked) },
        { name: 'Age', number: true, sort: 'since', wide: true, cell: c => ago(c.since) },
        { name: '', number: true, cell: c => (mayClose(page, c) ? html`<button type="button" class="quiet"
          aria-label=${`Close connection from ${c.name || c.address}`} @click=${() => close(c)}>Close</button>` : nothing) },
      ],
    })}`;
}

/** Returns the connections that a row stands for. Kafka and RocketMQ clients open several. */
export const connectionsOf = c => c.connections ?? [c];

/** Returns a client's user, with a prefix such as ldap: if an external backend provides its rights. */
export const qualifiedUser = c => (c.auth_backend ? `${c.auth_backend}:${c.user}` : c.user);

const origin = c => (c.connections ? `${c.address}, ${several(c.connections.length, 'connection')}` : c.address);

function nodeLinks(page, c) {
  const nodes = [...new Set(connectionsOf(c).map(one => one.node))].sort((a, b) => a - b);
  return nodes.map((node, i) => html`${i ? ', ' : ''}${nodeLink(page, node)}`);
}

/** @type {Record<string, string>} RabbitMQ's protocols other than AMQP 0-9-1. The variants of MQTT and STOMP need no title. */
const variants = { '1.0': 'AMQP 1.0', stream: 'stream' };

/** @param {object} c a client */
export const protocolOf = c => [protocols[c.protocol] ?? c.protocol, variants[c.variant] ?? c.variant,
  c.tls && 'TLS'].filter(Boolean).join(', ');

const nameLink = c => html`<a href=${toClient(c)}>${c.name || c.address}</a>`;

const channelsLink = c => (c.protocol === queueProtocol && !c.variant
  ? html`<a href=${to('channels', { name: `${c.address} ` })} aria-label=${`View channels of ${c.name || c.address}`}>View</a>` : none);

export const mayClose = (page, c) => page.may('administrator') || c.user === page.me.name;

/** Closes one connection. A client may close the others itself when it loses the first. */
const closeOne = path => call('DELETE', path).catch(e => { if (e.status !== 404) throw e; });

/** Closes all connections of a client, and then opens the address `next`, if there is one. */
export const close = (c, next) => ask({
  title: `Close ${c.connections ? several(c.connections.length, 'connection') : 'connection'} from ${c.name || c.address}`,
  action: c.connections ? 'Close connections' : 'Close connection', danger: true,
  text: 'Unacknowledged messages return to their queues, unless the plan deletes those. Most clients reconnect automatically.',
  fields: [{ name: 'reason', label: 'Reason (sent to the client)', value: 'Closed by an operator' }],
  requests: v => connectionsOf(c).map(({ node, id }) => ({ method: 'DELETE', path: 'trine/v1/client' + query({ node, id, reason: v.reason }), send: closeOne })),
  done: `Closed ${several(connectionsOf(c).length, 'connection')} from ${c.name || c.address}.`, next: next && (() => next),
});
