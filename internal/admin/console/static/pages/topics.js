// @ts-check
// Creating, configuring and deleting topics. Each protocol describes its forms (see protocol.TopicForms).
import { html } from '../lit/lit-html.js';
import { get, maybe } from '../api.js';
import { ask } from '../dialog.js';
import { facts, filter, nothingYet } from '../parts.js';
import { descriptions, protocols, topicProtocols } from '../protocols.js';
import { ask as query, to, toObject } from '../route.js';
import { mayOnTopic } from './allowed.js';
import { fieldValue, pairsField, typedField, withPairs } from './fields.js';
import { nameField } from './names.js';
import { settingsTable } from './settings.js';

/** Returns the forms of a protocol, or undefined if the console cannot manage its topics. */
export const formsOf = protocol => descriptions[protocol]?.topic_forms;

const endpoint = (protocol, name) => formsOf(protocol).path.replace(/^\/api\//, '') + query({ name });

/**
 * Returns the protocols in which the user may create topics.
 * @param {import('./allowed.js').Allowed} allowed
 */
export const creatableProtocols = allowed => topicProtocols.filter(p => formsOf(p) && mayOnTopic(allowed, p, 'create'));

/** Returns the dialog field for one of a form's fields. */
const formField = field => typedField({ placeholder: 'Default', unit: field.type === 'duration' ? 'days' : undefined,
  min: field.type === 'number' ? 1 : undefined, ...field });

/** Returns the request body for a form's fields, given a function that returns what was entered in each. */
function requestBody(fields, entered) {
  const body = { settings: {} };
  for (const field of fields) {
    const value = fieldValue(field, entered(field));
    if (value === undefined) continue;
    if (field.setting) body.settings[field.name] = String(value); else body[field.name] = value;
  }
  return body;
}

/**
 * Asks for a new topic, creates it and opens its page.
 * @param {string[]} choices the protocols to offer
 */
export async function newTopic(choices) {
  const fieldsOf = protocol => formsOf(protocol).create.map(field =>
    ({ ...formField(field), name: `${protocol}/${field.name}`, when: values => values.protocol === protocol }));
  await ask({
    title: 'Create a topic', action: 'Create topic', columns: true,
    fields: [
      nameField,
      { name: 'protocol', label: 'Protocol', options: choices.map(p => [p, protocols[p]]), value: choices[0] },
      ...choices.flatMap(fieldsOf),
      pairsField({ name: 'other', label: 'Other settings', noun: 'setting' }),
    ],
    requests(values) {
      const { protocol, name } = values;
      const body = requestBody(formsOf(protocol).create, field => values[`${protocol}/${field.name}`]);
      return { method: 'POST', path: endpoint(protocol), body: { ...body, name, settings: withPairs(body.settings, values.other) } };
    },
    done: (_, values) => `Created topic "${values.name}".`,
    next: ({ protocol, name }) => toObject({ protocol, name }),
  });
}

/** Returns the items of a topic's menu that open its protocol's forms. */
export function topicChanges(page, topic, allowed) {
  const permitted = formsOf(topic.protocol)?.changes.filter(form => allowed.operations.includes(form.requires));
  return (permitted ?? []).map(form => [`${form.title}…`, () => page.act(() => changeTopic(topic, form))]);
}

/** Returns a topic's current properties, by the names that forms use for them. */
const properties = (topic, config) => ({ partitions: topic.partitions, ...config?.brokers?.[0], ...config });

async function changeTopic(topic, form) {
  const path = endpoint(topic.protocol, topic.name);
  const current = properties(topic, await maybe(get(path)));
  await ask({
    title: `${form.title}: ${topic.name}`, text: form.text, action: form.title,
    fields: form.fields.map(field =>
      ({ ...formField(field), value: current[field.name], placeholder: undefined, required: true })),
    requests: values => ({ method: 'PATCH', path, body: requestBody(form.fields, field => values[field.name]) }),
    done: `Updated topic "${topic.name}".`,
  });
}

/** Deletes a topic once the user has typed its name. */
export const deleteTopic = topic => ask({
  title: `Delete topic ${topic.name}`, action: 'Delete topic', type: topic.name,
  text: `This permanently deletes the topic and its messages.${
    topic.shared_with?.length ? ' It also disappears from the protocols that it is shared with.' : ''}`,
  requests: () => ({ method: 'DELETE', path: endpoint(topic.protocol, topic.name) }),
  done: `Deleted topic "${topic.name}".`,
  next: () => to('queues', { protocol: topic.protocol }),
});

/** Loads a topic's configuration for settingsView. If it is unavailable, the result has only the reason. */
export async function loadSettings(load, { protocol, name }) {
  try {
    return await load(endpoint(protocol, name));
  } catch (/** @type {any} */ problem) {
    if ([401, 403].includes(problem.status)) {
      return { unavailable: 'You do not have permission to view the settings of this topic.' };
    }
    if ([404, 405].includes(problem.status)) { // for a missing topic, the page fails anyway
      return { unavailable: `This node does not serve ${protocols[protocol]}. To view the settings, use a node that does.` };
    }
    throw problem;
  }
}

/** Shows all settings of a topic. */
export function settingsView(page, topic, config, allowed) {
  if (config.unavailable) return html`<div class="empty"><p>${config.unavailable}</p></div>`;
  const editable = !topic.internal && allowed.operations.includes(formsOf(topic.protocol).configure);
  const wanted = (page.route.query.name ?? '').toLowerCase();
  return html`
    ${formValues(topic, config)}
    <div class="tools">${filter(page, 'name', 'Setting name')}</div>
    ${settingsTable(page, {
      caption: 'Topic settings', settings: config.settings.filter(s => s.name.toLowerCase().includes(wanted)),
      path: editable && endpoint(topic.protocol, topic.name), empty: nothingYet(page, 'name', 'The topic has no settings.'),
    })}`;
}

/** Shows the current values of the fields of a protocol's forms, such as the message type. */
function formValues(topic, config) {
  const current = properties(topic, config);
  const shown = field => field.options?.find(([value]) => value === current[field.name])?.[1] ?? current[field.name];
  const values = formsOf(topic.protocol).changes.flatMap(form => form.fields).map(field => [field.label, shown(field)]);
  const brokers = config.brokers?.map(broker => broker.name).join(', ');
  return facts(...values, ['Brokers', brokers]);
}
