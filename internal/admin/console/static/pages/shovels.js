// @ts-check
// Shovels, which move messages between queues and brokers.
import { html, nothing } from '../lit/lit-html.js';
import { part, remove } from '../api.js';
import { ask, report } from '../dialog.js';
import { adminTabs, filter, nothingYet, pairs, state } from '../parts.js';
import { table } from '../table.js';
import { count, none } from '../text.js';
import { editShovel, localVHost } from './shovelform.js';

export const title = 'Shovels';

export const load = async get => (await get('shovels')).map(s => ({ ...s, state: s.trine_state ?? s.state }));

/** @typedef {{ vhost: string, name: string } & Record<string, any>} Shovel an entry of GET /api/shovels */

const tones = { running: 'ok', flow: 'ok', starting: 'idle', blocked: 'warn', stopped: 'warn', terminated: 'bad' };

/** @param {{ vhost: string, name: string }} shovel */
const path = shovel => `${part(shovel.vhost)}/${part(shovel.name)}`;

/**
 * Describes the source or the destination.
 * @param {Shovel} shovel
 * @param {'src'|'dest'} side
 */
function end(shovel, side) {
  const [uri, queue, exchange] = ['uri', 'queue', 'exchange'].map(key => shovel[`${side}_${key}`]);
  if (!uri) return none;
  let target = 'Original exchange';
  if (exchange !== undefined) target = `Exchange ${exchange || '(default)'}`;
  if (queue) target = `Queue ${queue}`;
  const vhost = localVHost(uri);
  const place = vhost === undefined ? uri : `this cluster, ${vhost}`;
  return html`${target}<div><small>${place}</small></div>`;
}

const nameCell = s => html`${s.name} <small>${s.vhost}</small>
  ${s.reason ? html`<div><small>${s.reason}</small></div>` : nothing}`;

/**
 * Returns the buttons for what the user may do with a shovel.
 * @param {Shovel} shovel
 */
function actions(page, shovel) {
  const button = (label, action) => html`<button type="button" aria-label=${`${label} ${shovel.name}`}
    @click=${() => page.act(() => action(shovel))}>${label}</button>`;
  const edit = () => editShovel(page, shovel);
  const stopped = shovel.state === 'stopped';
  const mayChange = page.may('policymaker');
  return html`<div class="buttons">${button('Details', showDetails)}
    ${stopped ? nothing : button('Restart', restart)}
    ${stopped && mayChange && shovel.src_uri ? button('Start', start) : nothing}
    ${mayChange ? button('Edit', edit) : nothing}
    ${mayChange ? button('Delete', confirmDelete) : nothing}</div>`;
}

export const view = (shovels, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1>${page.may('policymaker') ? html`<div class="buttons">
    <button type="button" class="main" @click=${() => page.act(() => editShovel(page))}>Create shovel</button></div>` : nothing}</div>
  ${adminTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, {
    caption: 'Shovels', key: path,
    rows: shovels.filter(s => s.name.includes(page.route.query.name ?? '')),
    empty: nothingYet(page, 'name', html`<p>No shovels yet. A shovel moves messages from a queue or exchange to
      another one, in this cluster or on another broker.</p>`),
    columns: [
      { name: 'Name', grow: true, cell: nameCell },
      { name: 'State', cell: s => state(tones[s.state], s.state) },
      { name: 'Source', wide: true, cell: s => end(s, 'src') },
      { name: 'Destination', wide: true, cell: s => end(s, 'dest') },
      { name: 'Forwarded', number: true, wide: true, cell: s => count(s.forwarded) },
      { name: '', number: true, cell: s => actions(page, s) },
    ],
  })}`;

/** @param {Shovel} s */
function showDetails(s) {
  const activity = s.state === 'stopped' ? {}
    : { Since: `${s.timestamp} UTC`, Node: s.node, Forwarded: count(s.forwarded), Pending: count(s.pending) };
  return ask({
    title: `Shovel ${s.name}`,
    text: pairs({
      'Virtual host': s.vhost, State: s.state, Reason: s.reason, ...activity,
      Source: end(s, 'src'), 'Binding key': s.src_exchange_key,
      Destination: end(s, 'dest'), 'Routing key': s.dest_exchange_key,
      Acknowledgment: s.ack_mode, 'Started by': s.started_by,
    }),
  });
}

/** @param {Shovel} shovel */
async function restart(shovel) {
  await remove(`shovels/vhost/${path(shovel)}/restart`);
  report(`Restarted shovel "${shovel.name}".`);
}

/** @param {Shovel} shovel */
function start(shovel) {
  return ask({
    title: `Start shovel ${shovel.name}`, action: 'Start shovel',
    text: html`<p>It will move messages with your permissions. Messages leave a source queue when they are moved.</p>
      ${pairs({ Source: end(shovel, 'src'), Destination: end(shovel, 'dest') })}`,
    requests: () => ({ method: 'POST', path: `parameters/shovel/${path(shovel)}/start` }),
    done: `Started shovel "${shovel.name}".`,
  });
}

/** @param {Shovel} shovel */
function confirmDelete(shovel) {
  return ask({
    title: `Delete shovel ${shovel.name}`, action: 'Delete shovel', danger: true,
    text: 'It stops moving messages. Its queues and their messages remain.',
    requests: () => ({ method: 'DELETE', path: `parameters/shovel/${path(shovel)}` }),
    done: `Deleted shovel "${shovel.name}".`,
  });
}
