// @ts-check
// The list of policies and operator policies.
import { html, nothing } from '../lit/lit-html.js';
import { adminTabs, filter, nothingYet, section } from '../parts.js';
import { rabbit } from '../route.js';
import { table } from '../table.js';
import { editPolicy, policyAddress, settingLines, targets } from './policyform.js';

export const title = 'Policies';

export async function load(get, { query }) {
  const [own, operators] = await Promise.all([get('policies' + rabbit(query)), get('operator-policies')]);
  return { own, operators };
}

/** @param {boolean} operator */
const columns = operator => [
  { name: 'Name', sort: operator ? undefined : 'name', cell: p => html`<a href=${policyAddress(p, operator)}>${p.name}</a>` },
  { name: 'Virtual host', sort: operator ? undefined : 'vhost', wide: true, cell: p => p.vhost },
  { name: 'Pattern', cell: p => html`<code>${p.pattern}</code>` },
  { name: 'Applies to', wide: true, cell: p => targets[p['apply-to']] ?? p['apply-to'] },
  { name: 'Settings', grow: true, wide: true, cell: p => html`<code>${settingLines(p).join(', ')}</code>` },
  { name: 'Priority', number: true, sort: operator ? undefined : 'priority', cell: p => p.priority },
];

const key = p => p.vhost + '\n' + p.name;

export const view = ({ own, operators }, page) => html`
  <div class="head"><h1 tabindex="-1">Policies</h1>${page.may('policymaker')
    ? html`<div class="buttons"><button type="button" class="main" @click=${() => editPolicy(false)}>Create policy</button></div>` : nothing}</div>
  ${adminTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, { caption: 'Policies', rows: own.items, list: own, sort: 'name', key, columns: columns(false),
    empty: nothingYet(page, 'name', html`<p>No policies yet. A policy sets limits, expiration or dead-lettering for all queues whose names match a pattern.</p>`) })}
  ${operators.length || page.may('administrator') ? operatorSection(page, operators) : nothing}`;

const operatorSection = (page, rows) => section('Operator policies',
  table(page, { caption: 'Operator policies', rows, key, columns: columns(true),
    empty: 'No operator policies. An operator policy sets limits that policies and queue arguments cannot exceed.' }),
  page.may('administrator') ? html`<button type="button" @click=${() => editPolicy(true)}>Create operator policy</button>` : nothing);
