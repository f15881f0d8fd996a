// @ts-check
// The dialog that creates a queue.
import { html } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { to } from '../route.js';
import { queueArguments } from './arguments.js';
import { fieldValue, pairsField, typedField, withPairs } from './fields.js';
import { exchangeNames, nameField, vhostField } from './names.js';

const types = [['quorum', 'Quorum queue'], ['classic', 'Classic queue'], ['stream', 'Stream']];
const about = {
  quorum: 'Replicated across nodes. With three replicas, it tolerates one node failure.',
  classic: 'One replica on one node.',
  stream: 'An append-only log. Consumers can start at any offset, and reading does not remove messages.',
};

const isClassic = values => values.type === 'classic';
const accepts = (values, argument) => argument.queues.includes(values.type[0]);

/** Returns the field for an argument. Its help text includes the name that clients use. */
const argumentField = argument => typedField({
  ...argument,
  help: html`<code>${argument.name}</code><br>${argument.help}`,
  when: values => accepts(values, argument),
  suggest: argument.name.endsWith('-exchange') ? values => exchangeNames(values.vhost, values[argument.name]) : undefined,
});

/** Returns the arguments that a client would declare the queue with. */
function declaredArguments(values) {
  const declared = { 'x-queue-type': values.type };
  for (const argument of queueArguments.filter(a => accepts(values, a))) {
    const value = fieldValue(argument, values[argument.name]);
    if (value !== undefined) declared[argument.name] = value;
  }
  const all = withPairs(declared, values.other);
  if ('x-dead-letter-routing-key' in all) all['x-dead-letter-exchange'] ??= ''; // the default exchange
  return all;
}

/**
 * Asks for a new queue, creates it and opens its page.
 * @param {string[]} vhosts the virtual hosts in which the user may create queues
 * @param {string} [preferred] the virtual host to select
 */
export async function newQueue(vhosts, preferred = '/') {
  await ask({
    title: 'Create a queue', action: 'Create queue', columns: true,
    fields: [
      nameField,
      vhostField(vhosts, preferred),
      { name: 'type', label: 'Type', options: types, value: 'quorum', help: values => about[values.type] },
      ...queueArguments.map(argumentField),
      { name: 'transient', group: 'Lifetime', type: 'checkbox', label: 'Transient', when: isClassic,
        help: 'Declare the queue as not durable.' },
      { name: 'autoDelete', group: 'Lifetime', type: 'checkbox', label: 'Auto-delete', when: isClassic,
        help: 'Delete the queue when its last consumer unsubscribes.' },
      pairsField({ name: 'other', label: 'Other arguments', noun: 'argument', typed: true }),
    ],
    requests: values => ({
      method: 'PUT', path: `queues/${part(values.vhost)}/${part(values.name)}?mode=create`,
      body: { durable: !(isClassic(values) && values.transient), auto_delete: isClassic(values) && values.autoDelete,
        arguments: declaredArguments(values) },
    }),
    done: (_, values) => `Created ${values.type === 'stream' ? 'stream' : 'queue'} "${values.name}".`,
    next: values => to('queues', values.vhost, values.name),
  });
}
