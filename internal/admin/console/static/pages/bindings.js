// @ts-check
// Bindings between exchanges and queues, as both pages show them.
import { html } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { exchangeName } from './exchanges.js';
import { pairsField, withPairs } from './fields.js';
import { exchangeNames, queueNames } from './names.js';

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
    { name: '', number: true, cell: b => (editable && b.source ? html`<button type="button" class="quiet" @click=${() => unbind(b)}>Unbind</button>` : '') },
  ],
});

const pathOf = b => `bindings/${part(b.vhost)}/e/${part(b.source)}/${b.destination_type === 'queue' ? 'q' : 'e'}/${part(b.destination)}`;

const unbind = b => ask({
  title: `Unbind ${b.destination} from ${b.source}`, action: 'Unbind',
  text: 'Messages that were already routed are not affected.',
  requests: () => ({ method: 'DELETE', path: `${pathOf(b)}/${part(b.properties_key)}` }),
  done: 'Removed the binding.',
});

/**
 * Binds a queue or an exchange to an exchange.
 * @param {{ vhost: string, source?: string, destination?: string }} fixed the source exchange, or the destination queue
 */
export const bind = fixed => ask({
  title: fixed.source ? `Add a binding from ${fixed.source}` : `Bind ${fixed.destination} to an exchange`, action: 'Bind',
  fields: [
    ...fixed.source ? [
      { name: 'destination_type', label: 'Destination type', options: [['queue', 'Queue'], ['exchange', 'Exchange']] },
      { name: 'destination', label: 'Destination', required: true,
        suggest: values => (values.destination_type === 'queue' ? queueNames : exchangeNames)(fixed.vhost, values.destination) },
    ] : [{ name: 'source', label: 'Exchange', required: true, suggest: values => exchangeNames(fixed.vhost, values.source) }],
    { name: 'key', label: 'Routing key', isName: true, help: 'In a topic exchange, * matches one word and # matches zero or more words.' },
    pairsField({ name: 'arguments', label: 'Arguments', noun: 'argument', typed: true,
      help: 'A headers exchange matches these headers. Set x-match to any if one match is enough.' }),
  ],
  requests: values => ({
    method: 'POST', path: pathOf({ destination_type: 'queue', ...values, ...fixed }),
    body: { routing_key: values.key, arguments: withPairs({}, values.arguments) },
  }),
  done: 'Added the binding.',
});
