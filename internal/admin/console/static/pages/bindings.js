// Bindings between exchanges and queues, as both pages show them.
import { html } from '../lit/lit-html.js';
import { part, post, remove } from '../api.js';
import { ask } from '../dialog.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { exchangeName } from './exchanges.js';

const link = (b, end) => (end === 'source' || b.destination_type === 'exchange'
  ? html`<a href=${to('exchanges', b.vhost, b[end])}>${exchangeName(b[end])}</a> <small>exchange</small>`
  : html`<a href=${to('queues', b.vhost, b[end])}>${b[end]}</a> <small>queue</small>`);

/** The bindings with what stands at their other end: 'source' or 'destination'. If editable, they can be removed. */
export const bindingsTable = (page, rows, end, editable, empty = 'No bindings.') => table(page, {
  caption: end === 'source' ? 'Incoming bindings' : 'Outgoing bindings', rows, empty,
  key: b => [b.source, b.destination_type, b.destination, b.properties_key].join('\n'),
  columns: [
    { name: end === 'source' ? 'From' : 'To', cell: b => link(b, end) },
    { name: 'Routing key', cell: b => html`<code>${b.routing_key}</code>` },
    { name: 'Arguments', wide: true, cell: b => (Object.keys(b.arguments ?? {}).length ? html`<code>${JSON.stringify(b.arguments)}</code>` : '') },
    { name: '', number: true, cell: b => (editable && b.source ? html`<button type="button" class="quiet" @click=${() => drop(page, b)}>Unbind</button>` : '') },
  ],
});

function drop(page, b) {
  const kind = b.destination_type === 'queue' ? 'q' : 'e';
  const path = `bindings/${part(b.vhost)}/e/${part(b.source)}/${kind}/${part(b.destination)}/${part(b.properties_key)}`;
  ask({ title: `Unbind ${b.destination} from ${b.source}`, action: 'Unbind', danger: true,
    text: html`The binding with routing key <code>${b.routing_key}</code> will be removed. Messages that were already routed are not affected.`,
    run: () => remove(path) }).then(done => done !== undefined && page.refresh());
}

/** Binds a queue to an exchange; what is given of { source, destination } is not asked for. */
export const bind = (page, { vhost, source, destination }) => ask({
  title: source ? `Bind a queue to ${source}` : `Bind ${destination} to an exchange`, action: 'Bind',
  fields: [!source && { name: 'source', label: 'Exchange', required: true }, !destination && { name: 'destination', label: 'Queue', required: true },
    { name: 'key', label: 'Routing key', help: 'In a topic exchange, * matches one word and # matches zero or more words.' }].filter(Boolean),
  run: v => post(`bindings/${part(vhost)}/e/${part(source ?? v.source)}/q/${part(destination ?? v.destination)}`, { routing_key: v.key, arguments: {} }),
}).then(done => done !== undefined && page.refresh());
