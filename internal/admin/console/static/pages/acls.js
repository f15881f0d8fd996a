// @ts-check
// The access rules of Kafka and RocketMQ clients: as a page, and as a section of a user's page.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, label, nothingYet, section, state } from '../parts.js';
import { ask as query } from '../route.js';
import { table } from '../table.js';
import { count } from '../text.js';
import { addRule, checkAccess, patternText, resourceTypes, ruleText, userArgument, userText } from './aclforms.js';

/** @typedef {import('./aclforms.js').Rule} Rule */

export const title = 'Access rules';

const rowsMax = 500;

export const load = get => get('trine/v1/acls');

export function view({ items }, page) {
  const { name = '', type = '' } = page.route.query;
  const found = items.filter(rule => (!type || rule.resource_type === type) && matches(rule, name));
  const empty = html`<p>${items.length ? 'No rules for this resource type.'
    : 'No access rules. Kafka and RocketMQ users need rules unless they are administrators.'}</p>`;
  return html`
    <div class="head"><h1 tabindex="-1">Access rules</h1>
      <div class="buttons">${actions(page, {}, 'main')}</div></div>
    ${adminTabs(page)}
    <p class="quiet">These rules (ACLs) apply to Kafka and RocketMQ clients, and a deny rule overrides
      all allow rules. AMQP clients use the permissions in a virtual host.</p>
    <div class="tools">${filter(page, 'name', 'User, name, operation or host')}${typeFilter(page, type)}</div>
    ${rulesTable(page, found, nothingYet(page, 'name', empty))}`;
}

/**
 * Returns the section that shows the rules for a user, including those for everyone.
 * @param {string} user
 * @param {Rule[]} rules
 */
export function userRules(page, user, rules) {
  const empty = 'No access rules apply to this user.';
  const buttons = actions(page, { user: userArgument(user) }, '');
  return section('Kafka and RocketMQ access rules', rulesTable(page, rules, empty), buttons);
}

/**
 * Reports whether every word of a filter occurs in a rule, or is a name that the rule's prefix covers.
 * @param {Rule} rule
 * @param {string} text
 */
function matches(rule, text) {
  const known = ruleText(rule).toLowerCase();
  const covered = word => rule.pattern === 'prefix' && word.startsWith(rule.name);
  return text.split(/\s+/).every(word => known.includes(word.toLowerCase()) || covered(word));
}

function actions(page, values, addClass) {
  const add = html`<button type="button" class=${addClass} @click=${() => addRule(values)}>Add rule</button>`;
  return html`<button type="button" @click=${() => checkAccess(page, values)}>Check access</button>
    ${page.may('administrator') ? add : nothing}`;
}

function typeFilter(page, selected) {
  const option = (/** @type {string[]} */ [type, name]) => html`<option value=${type} ?selected=${type === selected}>${name}</option>`;
  return html`<label>Resource <select @change=${e => page.ask({ type: e.target.value || undefined })}>
    ${[['', 'All'], ...Object.entries(resourceTypes)].map(option)}</select></label>`;
}

/** @param {Rule[]} rules */
function rulesTable(page, rules, empty) {
  const columns = [
    { name: 'User', sort: 'user', by: rule => rule.user, cell: userCell },
    { name: 'Access', sort: 'access', by: rule => rule.effect + rule.operation, cell: accessCell },
    { name: 'Resource', sort: 'resource', grow: true, by: rule => rule.resource_type + rule.name, cell: resourceCell },
    { name: 'Host', wide: true, cell: rule => (rule.host === '*' ? html`<small>any</small>` : rule.host) },
    page.may('administrator') && { name: '', number: true, cell: rule => deleteButton(rule) },
  ].filter(Boolean);
  const rows = rules.slice(0, rowsMax);
  const more = html`<p class="quiet">Showing ${rowsMax} of ${count(rules.length)} rules.</p>`;
  return html`${table(page, { caption: title, rows, key: rule => rule.id, empty, columns })}
    ${rules.length > rowsMax ? more : nothing}`;
}

/** @param {Rule} rule */
function userCell(rule) {
  const host = rule.host === '*' ? nothing : html`<small class="narrow">from ${rule.host}</small>`;
  return html`${rule.user === '*' ? label(userText(rule)) : userText(rule)}${host}`;
}

/** @param {Rule} rule */
function accessCell(rule) {
  return html`${rule.effect === 'allow' ? state('ok', 'allow') : state('bad', 'deny')}
    ${rule.operation}`;
}

/** @param {Rule} rule */
function resourceCell(rule) {
  const name = patternText(rule);
  return html`<span class="quiet">${resourceTypes[rule.resource_type] ?? rule.resource_type}</span>
    ${name ? html`<code>${name}</code>` : nothing}`;
}

/** @param {Rule} rule */
function deleteButton(rule) {
  const confirm = () => ask({
    title: 'Delete access rule', action: 'Delete rule', text: 'The change also applies to connected clients.',
    requests: () => ({ method: 'DELETE', path: 'trine/v1/acls' + query({ id: rule.id }) }),
    done: 'Deleted the rule.',
  });
  return html`<button type="button" class="quiet" aria-label=${`Delete rule: ${ruleText(rule)}`}
    @click=${confirm}>Delete</button>`;
}
