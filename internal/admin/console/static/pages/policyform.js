// @ts-check
// The dialog that creates or edits a policy or an operator policy.
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { to } from '../route.js';
import { hostNames, nameField, vhostField } from './names.js';

/** @typedef {{ vhost: string, name: string, pattern: string, 'apply-to': string, priority: number, definition: Record<string, unknown> }} Policy */

/** @type {Record<string, string>} */
export const targets = { queues: 'queues', classic_queues: 'classic queues', quorum_queues: 'quorum queues', streams: 'streams',
  exchanges: 'exchanges', all: 'queues and exchanges' };

export const policyNoun = (/** @type {boolean} */ operator) => (operator ? 'operator policy' : 'policy');

/**
 * @param {Record<string, any>} policy
 * @param {boolean} operator
 */
export const policyPath = (policy, operator) => `${operator ? 'operator-' : ''}policies/${part(policy.vhost)}/${part(policy.name)}`;

/**
 * @param {Record<string, any>} policy
 * @param {boolean} operator
 */
export const policyAddress = (policy, operator) => to('policies', policy.vhost, policy.name, { operator });

/**
 * Returns the value of a setting. That is JSON if it is valid, except for settings whose value is a name.
 * @param {string} name
 * @param {string} text
 */
function parseValue(name, text) {
  if (/exchange$|routing-key$|^federation-upstream/.test(name) && !text.startsWith('"')) return text;
  try { return JSON.parse(text); } catch { return text; }
}

/** @param {string} text one "name: value" per line */
function parseSettings(text) {
  const settings = new Map();
  for (const line of text.split('\n').filter(l => l.trim())) {
    const [, name, value] = /^\s*([\w-]+)\s*:\s*(.*?)\s*$/.exec(line) ?? [];
    if (!name) throw new Error(`Invalid setting "${line}". Use the format "name: value".`);
    if (settings.has(name)) throw new Error(`"${name}" is specified twice.`);
    settings.set(name, parseValue(name, value));
  }
  return Object.fromEntries(settings);
}

/**
 * Returns a line for each setting, which parseSettings reads as the same value.
 * @param {Policy} policy
 */
export const settingLines = policy => Object.entries(policy.definition).map(([name, value]) =>
  `${name}: ${typeof value === 'string' && value && parseValue(name, value.trim()) === value ? value : JSON.stringify(value)}`);

const settingsHelp = 'One setting per line. Common settings: max-length, max-length-bytes, overflow, message-ttl, expires, '
  + 'dead-letter-exchange, dead-letter-routing-key, max-age, consumer-timeout. For quorum queues: delivery-limit, '
  + 'delayed-retry-type (all, failed or returned), delayed-retry-min, delayed-retry-max. Durations are in milliseconds.';
const operatorHelp = 'One setting per line, such as max-length, max-length-bytes, message-ttl, expires or delivery-limit. '
  + 'Durations are in milliseconds.';

/**
 * Creates a policy, or edits the given one.
 * @param {boolean} operator
 * @param {Policy} [policy]
 */
export async function editPolicy(operator, policy) {
  const noun = policyNoun(operator);
  const lines = policy && settingLines(policy).join('\n');
  await ask({
    title: policy ? `Edit ${noun} ${policy.name}` : `Create ${operator ? 'an' : 'a'} ${noun}`, action: policy ? 'Save' : `Create ${noun}`, columns: true,
    fields: [
      ...policy ? [] : [nameField, vhostField(await hostNames())],
      { name: 'pattern', label: 'Pattern', required: policy?.pattern !== '', value: policy?.pattern, placeholder: '^orders\\.',
        help: 'A regular expression for the names of queues or exchanges.' },
      { name: 'apply', label: 'Applies to', options: Object.entries(targets), value: policy?.['apply-to'] },
      { name: 'definition', label: 'Settings', rows: 4, required: true, value: lines, placeholder: 'max-length: 100000',
        help: operator ? operatorHelp : settingsHelp },
      { name: 'priority', label: 'Priority', type: 'number', required: true, value: policy?.priority ?? 0,
        help: 'If several policies match, the one with the highest priority applies.' },
    ],
    requests: values => ({
      method: 'PUT', path: `${policyPath(policy ?? values, operator)}?mode=${policy ? 'alter' : 'create'}`,
      body: { pattern: values.pattern, 'apply-to': values.apply, priority: Number(values.priority),
        definition: values.definition === lines ? undefined : parseSettings(values.definition) },
    }),
    done: (_, values) => `${policy ? 'Updated' : 'Created'} ${noun} "${policy?.name ?? values.name}".`,
    next: values => policyAddress(policy ?? values, operator),
  });
}
