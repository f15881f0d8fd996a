// Queues, streams and topics of all protocols in one list.
import { html, nothing } from '../lit/lit-html.js';
import { filter, label, nothingYet, state, tabs } from '../parts.js';
import { partitionTerm, protocols, queueProtocol } from '../protocols.js';
import { ask as query, to, toObject } from '../route.js';
import { table } from '../table.js';
import { bytes, change, count, rate, sentence, several } from '../text.js';
import { loadAllowed } from './allowed.js';
import { newQueue } from './create.js';
import { creatableProtocols, newTopic } from './topics.js';

export const title = 'Queues and topics';

export async function load(get, { page, query: q }) {
  const kind = q.kind ?? (page === 'topics' ? 'topic' : undefined);
  const [list, allowed] = await Promise.all([
    get('trine/v1/objects' + query({ sort: '-backlog', ...q, kind, shared: true })), loadAllowed(get, { type: 'queue' })]);
  return { list, allowed };
}

/**
 * Returns the state of a queue or topic that is down. If some partitions are available, it counts the others.
 * @param {{ read_only?: boolean, affected_partitions?: number, total_partitions?: number }} p
 */
function outage(p) {
  const word = p.read_only ? 'read-only' : 'down';
  return state('bad', p.affected_partitions ? `${count(p.affected_partitions)} of ${count(p.total_partitions)} ${word}` : word);
}

/**
 * Returns a formatted size, marked as a lower bound if it omits partitions that are down.
 * @param {{ partial?: boolean }} o
 * @param {string} text
 */
export const atLeast = (o, text) => (o.partial ? `≥\u00a0${text}` : text);

/** What a queue or topic survives now. That it was declared to survive nothing is no fault. */
export const durability = p => (!p ? nothing : p.state === 'down' ? outage(p) : p.state === 'single' ? state('idle', 'not fault tolerant')
  : p.state === 'at_risk' ? state('warn', 'at risk') : p.state === 'unknown' ? state('warn', 'risk unknown')
    : state('ok', `tolerates ${several(p.survives, 'failure')}`));

export function objectTabs(page) {
  const { protocol } = page.route.query;
  const list = ['queues', 'topics'].includes(page.route.page);
  return tabs('Protocols', [['All', '#/queues', list && !protocol],
    ...Object.entries(protocols).map(([id, name]) => [name, to('queues', { protocol: id }), list && protocol === id]),
    ['Exchanges', '#/exchanges', page.route.page === 'exchanges'],
    page.may('monitoring') && ['Shared', '#/shared', page.route.page === 'shared']]);
}

/** Returns the buttons that create what the selected tab lists, if the user may create it. */
function createButtons(allowed, { protocol, vhost }) {
  const queues = allowed.vhosts && (!protocol || protocol === queueProtocol);
  const topics = creatableProtocols(allowed).filter(p => !protocol || p === protocol);
  const button = (name, open) => html`<button type="button" class="main" @click=${open}>${name}</button>`;
  return [
    queues ? button('Create queue', () => newQueue(allowed.vhosts, vhost)) : nothing,
    topics.length ? button('Create topic', () => newTopic(topics)) : nothing,
  ];
}

export function view({ list, allowed }, page) {
  const { query: q } = page.route;
  const set = (key, value) => page.ask({ [key]: value || undefined, page: undefined });
  return html`
    <div class="head"><h1 tabindex="-1">Queues and topics</h1><div class="buttons">${createButtons(allowed, q)}</div></div>
    ${objectTabs(page)}
    <div class="tools">${filter(page, 'name', 'Name, consumers:0, backlog>1000, state:down')}
      <label class="check"><input type="checkbox" .checked=${!!q.internal} @change=${e => set('internal', e.target.checked ? '1' : '')}>
        <span>Show internal</span></label></div>
    ${table(page, {
      caption: 'Queues and topics', rows: list.items, list, sort: '-backlog',
      key: o => [o.protocol, o.vhost, o.name].join('\n'),
      empty: list.filter_error ? html`<p class="wrong" role="alert">${sentence(list.filter_error)}</p>` : nothingYet(page, 'name', html`<p>No queues or topics yet.</p>`),
      columns: [
        { name: 'Name', sort: 'name', grow: true, cell: o => html`<a href=${toObject(o)}>${o.name}</a>${o.vhost && o.vhost !== '/' ? html` <small>${o.vhost}</small>` : nothing}
          ${o.shared_from ? label('shared') : nothing}<small class="narrow">${o.kind === 'topic' ? `${protocols[o.protocol]} topic` : o.type}</small>` },
        { name: 'Type', sort: 'type', wide: true, short: true, cell: o => html`${o.type}${o.kind === 'topic' ? html` ${label(protocols[o.protocol])}` : nothing}${
          o.partitions > 1 ? html` <small>${several(o.partitions, partitionTerm(o.protocol).toLowerCase())}</small>` : nothing}` },
        { name: 'Backlog', sort: 'backlog', number: true, cell: o => count(o.backlog) },
        { name: 'Unacked', sort: 'unacked', number: true, wide: true, cell: o => count(o.unacked) },
        { name: 'Growth', sort: 'change', number: true, wide: true, cell: o => change(o.change) },
        { name: 'Stored', sort: 'stored', number: true, wide: true, cell: o => atLeast(o, count(o.stored)) },
        ...(list.items.some(o => o.tier) ? tierColumns : []),
        { name: 'In', sort: 'in', number: true, wide: true, cell: o => rate(o.in) },
        { name: 'Out', sort: 'out', number: true, wide: true, cell: o => rate(o.out) },
        { name: 'Consumers', sort: 'consumers', number: true, wide: true, cell: readers },
        { name: 'Durability', sort: 'promise', cell: o => durability(o.promise) },
      ],
    })}`;
}

const tierColumns = [['Local size', 'local_bytes'], ['Remote size', 'remote_bytes'], ['Upload lag', 'upload_lag_bytes']].map(
  ([name, field]) => ({ name, number: true, wide: true, cell: o => bytes(o.tier?.[field]) }));

const readers = o => (o.kind === 'topic' && o.groups ? html`${count(o.consumers)} <small>in ${several(o.groups, 'group')}</small>` : count(o.consumers));
