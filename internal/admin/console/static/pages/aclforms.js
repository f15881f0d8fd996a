// @ts-check
// The dialogs that add access rules and check a user's access, and the remedy for a rejected request.
import { html, nothing } from '../lit/lit-html.js';
import { get } from '../api.js';
import { ask } from '../dialog.js';
import { state } from '../parts.js';
import { ask as query, to } from '../route.js';
import { several } from '../text.js';
import { exchangeNames, groupNames, queueNames, topicNames, userNames, vhostNames } from './names.js';

/** @import { AclsCreated } from 'trine-api' */

/**
 * @typedef {object} Rule
 * @property {string} id
 * @property {'allow'|'deny'} effect
 * @property {string} user a name, '*' or 'ANONYMOUS'
 * @property {string} resource_type
 * @property {'literal'|'prefix'|'any'} pattern
 * @property {string} name
 * @property {string} operation
 * @property {string} host an address, a network or '*'
 */

export const resourceTypes = {
  topic: 'Topic', group: 'Group', 'transactional-id': 'Transactional ID', cluster: 'Cluster',
};

const amqpTypes = { queue: 'AMQP queue', exchange: 'AMQP exchange' };

const managing = ['create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs'];

/** The operations of each resource type, with the usual one first. */
const operations = {
  topic: ['read', 'write', ...managing],
  group: ['read', ...managing],
  'transactional-id': ['write', 'describe'],
  cluster: ['describe', ...managing.filter(op => op !== 'describe'), 'idempotent-write', 'cluster-action', 'read', 'write'],
  queue: ['read', 'write', 'configure'],
  exchange: ['write', 'read', 'configure'],
};

/** @param {Rule} rule */
export const userText = rule => (rule.user === '*' ? 'everyone' : rule.user);

/**
 * Returns the names of a rule as they are typed.
 * @param {Rule} rule
 */
export function patternText(rule) {
  if (rule.resource_type === 'cluster') return '';
  if (rule.pattern !== 'literal') return rule.name + '*';
  return rule.name.endsWith('*') ? rule.name + ' (literal)' : rule.name;
}

/** @param {Rule} rule */
export function ruleText(rule) {
  const from = rule.host !== '*' && `from ${rule.host}`;
  return [rule.effect, rule.operation, 'for', userText(rule), 'on', rule.resource_type, patternText(rule), from]
    .filter(Boolean).join(' ');
}

/**
 * Returns a username as it must be entered in a rule, where the prefix "User:" is optional.
 * @param {string} name
 */
export const userArgument = name => (name.startsWith('User:') ? 'User:' + name : name);

const produces = values => values.role === 'producer' || values.role === 'both';
const consumes = values => values.role === 'consumer' || values.role === 'both';
const single = values => values.role === 'single';

/** Suggests names for the selected type of resource. */
async function resourceNames({ type, vhost, name }) {
  if (type in amqpTypes) return (type === 'queue' ? queueNames : exchangeNames)(vhost, name);
  return { topic: topicNames, group: groupNames }[type]?.(name) ?? [];
}

const userField = { name: 'user', label: 'User', required: true, isName: true, suggest: v => userNames(v.user) };

/**
 * Returns the fields that select resources and operations.
 * @param {Record<string, string>} types the names of the resource types
 * @param {string} [help] explains how to write names
 */
function accessFields(types, help) {
  const operationField = type => ({
    name: 'operation-' + type, label: 'Operation', value: operations[type][0], options: [...operations[type], 'all'],
    when: v => single(v) && v.type === type,
  });
  return [
    { name: 'role', label: 'Access', value: 'producer', options: [['producer', 'Producer'], ['consumer', 'Consumer'],
      ['both', 'Producer and consumer'], ['all', 'All operations on a topic'], ['single', 'Single operation']] },
    { name: 'topic', label: 'Topic', required: true, isName: true, help, suggest: v => topicNames(v.topic), when: v => !single(v) },
    { name: 'group', label: 'Consumer group', isName: true, suggest: v => groupNames(v.group), when: consumes },
    { name: 'transactional_id', label: 'Transactional ID', isName: true, placeholder: 'Only for Kafka transactions', when: produces },
    { name: 'type', label: 'Resource', value: 'topic', options: Object.entries(types), when: single },
    { name: 'vhost', label: 'Virtual host', value: '/', required: true, suggest: v => vhostNames(v.vhost), when: v => single(v) && v.type in amqpTypes },
    { name: 'name', label: 'Name', required: true, isName: true, help, suggest: resourceNames, when: v => single(v) && v.type !== 'cluster' },
    ...Object.keys(types).map(operationField),
  ];
}

/**
 * Returns the parameters of the API for the values of a form. Those that are not set are left out.
 * @param {Record<string, string>} v
 * @returns {Record<string, string|boolean>}
 */
function selector(v) {
  const access = single(v)
    ? { [v.type.replace('-', '_')]: v.type === 'cluster' || v.name, operation: v['operation-' + v.type],
      vhost: v.type in amqpTypes && v.vhost }
    : { producer: produces(v), consumer: consumes(v), topic: v.topic, group: consumes(v) && v.group,
      transactional_id: produces(v) && v.transactional_id, operation: v.role === 'all' && 'all' };
  const all = { user: v.user, host: v.host.trim(), ...access };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value));
}

/**
 * Replaces the default access of one effect with that of the other. As in trine acl deny, denying covers everything.
 * @param {Record<string, string>} values
 */
function selectDefaultRole(values) {
  const [previous, next] = values.effect === 'deny' ? ['producer', 'all'] : ['all', 'producer'];
  if (values.role === previous) values.role = next;
}

const withValues = (fields, values) => fields.map(f => ({ ...f, value: values[f.name] ?? f.value }));

/**
 * Opens the dialog that adds rules.
 * @param {Record<string, string>} values the initial values of the fields
 */
export function addRule(values) {
  function requests(v) {
    const lists = Object.entries(selector(v)).map(([key, value]) => [key, value === true ? value : [value]]);
    const literal = single(v) && v.name === values.name; // the name in a rejected request is never a pattern
    return { method: 'POST', path: 'trine/v1/acls', body: { ...Object.fromEntries(lists), effect: v.effect, literal } };
  }
  return ask({
    title: 'Add an access rule', action: 'Add rule', requests,
    done: (/** @type {AclsCreated[]} */ [response]) => `Added ${several(response.created, 'rule')}.`,
    fields: withValues([
      { ...userField, help: 'A username, a certificate subject, the principal of a token, or * for everyone.' },
      { name: 'effect', label: 'Effect', value: 'allow', options: [['allow', 'Allow'], ['deny', 'Deny']],
        changed: selectDefaultRole },
      ...accessFields(resourceTypes, 'A name, a prefix such as orders*, or * for all.'),
      { name: 'host', label: 'Host', placeholder: 'Any', help: 'An address, or a network such as 10.0.0.0/8.' },
    ], values),
  });
}

/**
 * Opens the dialog that checks a user's access, and then shows the decisions.
 * @param {Record<string, string>} values the initial values of the fields
 */
export async function checkAccess(page, values) {
  function check(v) {
    page.state.checked = v; // the next check is usually similar
    return get('trine/v1/acls/check' + query(selector(v)));
  }
  const result = await ask({
    title: 'Check access', action: 'Check', run: check,
    fields: withValues([
      userField,
      ...accessFields({ ...resourceTypes, ...amqpTypes }),
      { name: 'host', label: 'Client address', placeholder: 'Only for rules with a host' },
    ], page.state.checked ?? values),
  });
  if (!result) return;
  await ask({
    title: `Access is ${result.allowed ? 'allowed' : 'denied'} for ${page.state.checked.user}`,
    text: html`${result.decisions.map(decision)}
      ${(result.warnings ?? []).map(text => html`<p class="quiet">Note: ${text}.</p>`)}`,
  });
}

/** @param {{ allowed: boolean, action: string, reason: string, rules?: Rule[], command?: string }} d */
function decision(d) {
  const rules = d.rules?.map(rule => html`<p class="quiet">Rule: ${ruleText(rule)}</p>`);
  return html`<div><p>${d.allowed ? state('ok', 'Allowed:') : state('bad', 'Denied:')} ${d.action}</p>
    ${rules ?? html`<p class="quiet">Reason: ${d.reason}</p>`}${commandLine(d.command)}</div>`;
}

/** @param {string} [command] */
export const commandLine = command => (command ? html`<code class="command">${command}</code>` : nothing);

/**
 * Returns the control with which an administrator can allow a rejected request, or nothing.
 * @param {any} page
 * @param {{ user?: string, remedy?: Record<string, string> }} event
 */
export function remedyAction(page, { user, remedy }) {
  if (!remedy?.command || !page.may('administrator')) return nothing;
  if (!remedy.operation) {
    return remedy.command.startsWith('trine acl')
      ? html`<a class="button" href=${to('acls', { name: 'deny' })}>View deny rules</a>`
      : html`<a class="button" href=${to('users', user)}>Edit user</a>`;
  }
  const values = { user: userArgument(remedy.user), role: 'single', type: remedy.resource_type, name: remedy.name,
    topic: remedy.resource_type === 'topic' && !remedy.name.endsWith('*') ? remedy.name : '',
    ['operation-' + remedy.resource_type]: remedy.operation };
  return html`<button type="button" @click=${() => addRule(values)}>Grant access</button>`;
}
