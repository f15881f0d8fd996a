// MQTT sessions.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { filter, nothingYet, pairs, section, state } from '../parts.js';
import { ask as query, to, toClient } from '../route.js';
import { table } from '../table.js';
import { ago, count, exactly, moment, none } from '../text.js';
import { clientTabs } from './clients.js';
import { outageNotice, unlessOutage } from './unavailable.js';

export const title = 'MQTT sessions';

export async function load(get, route, page) {
  const list = await unlessOutage(get('trine/v1/mqtt/sessions' + query(route.query)), page);
  return list.outage ? { ...list, clients: await get('trine/v1/clients' + query({ protocol: 'mqtt', page: route.query.page })) } : list;
}

/** @typedef {Record<string, any>} Session an item of GET /mqtt/sessions */

const neverExpires = 0xFFFFFFFF;

/** @param {Session} s */
function expiry(s) {
  if (s.expiry_seconds === neverExpires) return 'never';
  if (s.expires_at) return moment(s.expires_at);
  return s.expiry_seconds ? `${exactly(s.expiry_seconds * 1000)} after disconnect` : 'at disconnect';
}

/** @param {Session} s */
const idCell = s => html`${s.queue ? html`<a href=${to('queues', s.vhost, s.queue)}>${s.client_id}</a>` : s.client_id}
  <small>${s.vhost}</small>`;

/** @param {Session} s */
const stateCell = s => html`${state(s.state === 'connected' ? 'ok' : 'idle', s.state)}<div><small>for ${ago(s.since)}</small></div>`;

/**
 * @param {object} page
 * @param {Session} s
 */
const actions = (page, s) => html`<div class="buttons">
  <button type="button" aria-label=${`Details of ${s.client_id}`} @click=${() => showDetails(s)}>Details</button>
  ${page.may('administrator') ? html`<button type="button" aria-label=${`Delete session ${s.client_id}`}
    @click=${() => deleteSession(s)}>Delete</button>` : nothing}</div>`;

const stateSelect = page => html`<label>State <select @change=${e => page.ask({ state: e.target.value, page: undefined })}>${
  [['', 'All'], ['connected', 'Connected'], ['offline', 'Offline']].map(([value, name]) =>
    html`<option value=${value} .selected=${(page.route.query.state ?? '') === value}>${name}</option>`)}</select></label>`;

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${clientTabs(page)}
  ${list.outage ? outageView(list, page) : listView(list, page)}`;

const outageView = ({ outage, clients }, page) => html`${outageNotice(title, outage)}
  ${section('MQTT clients of the reachable nodes', table(page, {
    caption: 'Connected MQTT clients', rows: clients.items, list: clients, key: c => `${c.node}/${c.id}`,
    empty: 'No MQTT clients are connected to them.',
    columns: [
      { name: 'Client ID', grow: true, cell: c => html`<a href=${toClient(c)}>${c.name || c.address}</a>` },
      { name: 'User', cell: c => c.user },
      { name: 'Node', number: true, cell: c => c.node },
    ],
  }))}`;

const listView = (list, page) => html`
  <div class="tools">${filter(page, 'name', 'Client ID or user')}${stateSelect(page)}</div>
  ${table(page, {
    caption: title, rows: list.items, list, key: s => `${s.vhost}\n${s.client_id}`,
    empty: nothingYet(page, 'name', html`<p>No ${page.route.query.state ?? ''} MQTT sessions.</p>`),
    columns: [
      { name: 'Client ID', grow: true, cell: idCell },
      { name: 'State', cell: stateCell },
      { name: 'User', wide: true, cell: s => s.user },
      { name: 'Node', number: true, wide: true, cell: s => (s.node ? html`<a href=${to('nodes', s.node)}>${s.node}</a>` : none) },
      { name: 'Ready', number: true, wide: true, cell: s => count(s.ready) },
      { name: 'Unacked', number: true, wide: true, cell: s => count(s.unacked) },
      { name: 'Subscriptions', number: true, wide: true, cell: s => count(s.subscriptions.length) },
      { name: 'Expires', wide: true, cell: expiry },
      { name: '', number: true, cell: s => actions(page, s) },
    ],
  })}`;

/** @param {Session} s */
function showDetails(s) {
  const subscriptions = html`<div class="scroll"><table><caption>Subscriptions</caption>
    <thead><tr><th scope="col">Topic filter</th><th scope="col" class="number">QoS</th></tr></thead>
    <tbody>${s.subscriptions.map(sub => html`<tr><td>${sub.filter}</td><td class="number">${sub.qos}</td></tr>`)}</tbody></table></div>`;
  return ask({
    title: `Session ${s.client_id}`,
    text: html`${pairs({ 'Virtual host': s.vhost, User: s.user, State: s.state, Since: moment(s.since), Node: s.node,
      Expires: expiry(s), 'Will topic': s.will_topic, Queue: s.queue })}
      ${s.subscriptions.length ? subscriptions : html`<p>No stored subscriptions.</p>`}`,
  });
}

/** @param {Session} s */
function deleteSession(s) {
  return ask({
    title: `Delete session ${s.client_id}`, action: 'Delete session', danger: true,
    text: html`<p>Its subscriptions and undelivered messages will be deleted.
      ${s.state === 'connected' ? 'The client will be disconnected, and its will is published if it has one.' : nothing}</p>`,
    requests: () => ({ method: 'DELETE', path: 'trine/v1/mqtt/session' + query({ vhost: s.vhost, client_id: s.client_id }) }),
    done: `Deleted session "${s.client_id}".`,
  });
}
