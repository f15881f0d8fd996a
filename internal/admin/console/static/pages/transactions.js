// @ts-check
// Kafka's open transactions and RocketMQ's pending half messages.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { filter, notice, nothingYet, pairs, state } from '../parts.js';
import { protocols } from '../protocols.js';
import { ask as query, toGroup } from '../route.js';
import { table } from '../table.js';
import { count, lasting, none } from '../text.js';
import { groupTabs } from './groups.js';
import { outageNotice, unlessOutage } from './unavailable.js';

/** @import { MonitorTransaction } from 'trine-api' */

export const title = 'Transactions';

export const load = (get, route, page) => unlessOutage(get('trine/v1/transactions' + query(route.query)), page);

const tone = t => (t.state === 'hanging' && 'bad') || (t.blocks.length && 'warn') || 'idle';

const topics = t => [...new Set(t.partitions.map(p => p.topic))].join(', ') || none;

/** Links to the groups that a transaction blocks. They may belong to any protocol that shares its topics. */
const blockedGroups = t => t.blocks.map((group, i) => html`${i ? ', ' : ''}<a href=${toGroup(group)}>${group.name}</a>`);

const idCell = t => html`${t.id} <small>${protocols[t.protocol]}</small>
  ${t.blocks.length ? html`<div><small>Blocks ${blockedGroups(t)}</small></div>` : nothing}`;

function actions(page, t) {
  return html`<div class="buttons">
    <button type="button" aria-label=${`Details of ${t.id}`} @click=${() => showDetails(t)}>Details</button>
    ${t.may_abort ? html`<button type="button" aria-label=${`Abort ${t.id}`}
      @click=${() => abort(t)}>Abort</button>` : nothing}</div>`;
}

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${groupTabs(page)}
  ${list.outage ? outageNotice('Transactions', list.outage) : listView(list, page)}`;

const listView = (list, page) => html`
  ${list.incomplete ? notice('warn', html`<p>Some transactions may be missing: a node or coordinator did not respond,
    or a broker has too many to list.</p>`) : nothing}
  <div class="tools">${filter(page, 'name', 'Transaction ID')}</div>
  ${table(page, {
    caption: 'Open transactions, the oldest first', rows: list.items, list,
    key: t => [t.protocol, t.id, t.node, t.started].join('\n'),
    empty: nothingYet(page, 'name', html`<p>No open transactions.</p>`),
    columns: [
      { name: 'ID', grow: true, cell: idCell },
      { name: 'State', cell: t => html`${state(tone(t), t.state)}<div><small>${lasting(t.age_ms)} old</small></div>` },
      { name: 'Topics', wide: true, cell: topics },
      { name: 'Timeout', number: true, wide: true, cell: t => lasting(t.timeout_ms) },
      { name: '', number: true, cell: t => actions(page, t) },
    ],
  })}`;

function showDetails(t) {
  const row = p => html`<tr><td>${p.topic}</td><td class="number">${p.broker} ${p.partition}</td>
    <td class="number">${count(p.first_offset)}</td></tr>`;
  const properties = {
    State: t.state, Age: lasting(t.age_ms), Timeout: t.timeout_ms && lasting(t.timeout_ms),
    Producer: t.producer && `ID ${t.producer.id}, epoch ${t.producer.epoch}`,
    'Producer group': t.producer_group, 'Status checks': t.checks, Node: t.node,
  };
  return ask({
    title: `Transaction ${t.id}`,
    text: html`${pairs(properties)}
      <div class="scroll"><table><caption>Partitions</caption>
        <thead><tr><th scope="col">Topic</th><th scope="col" class="number">Partition</th>
          <th scope="col" class="number">First offset</th></tr></thead>
        <tbody>${t.partitions.map(row)}</tbody></table></div>`,
  });
}

/** @param {MonitorTransaction} t */
function abort(t) {
  return ask({
    title: `Abort transaction ${t.id}`, action: 'Abort transaction', danger: true,
    requests: () => ({ method: 'DELETE', path: 'trine/v1/transaction' + query({ protocol: t.protocol, id: t.id, started: t.started }) }),
    done: `Aborted transaction "${t.id}".`,
  });
}
