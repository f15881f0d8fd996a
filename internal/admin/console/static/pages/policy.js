// @ts-check
// One policy or operator policy, and the queues and exchanges to which it applies.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, label, menu, pairs, section } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { exchangeName } from './exchanges.js';
import { editPolicy, policyNoun, policyPath, targets } from './policyform.js';

export const title = route => `Policy ${route.args[1]}`;

export async function load(get, { args: [vhost, name], query }) {
  const operator = Boolean(query.operator);
  const policy = await get(policyPath({ vhost, name }, operator));
  const kind = policy['apply-to'] === 'exchanges' || query.of === 'exchanges' ? 'exchanges' : 'queues';
  const filter = { columns: 'name', [operator ? 'operator_policy' : 'policy']: name };
  return { policy, operator, kind, list: await get(`${kind}/${part(vhost)}${rabbit(query, filter)}`) };
}

const remove = (policy, operator) => ask({
  title: `Delete ${policyNoun(operator)} ${policy.name}`, action: 'Delete policy',
  text: 'The settings in this policy, including any limits, will stop applying immediately.',
  requests: () => ({ method: 'DELETE', path: policyPath(policy, operator) }),
  done: `Deleted ${policyNoun(operator)} "${policy.name}".`,
  next: () => to('policies'),
});

export function view({ policy: p, operator, kind, list }, page) {
  const settings = Object.entries(p.definition).map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]);
  const other = kind === 'queues' ? 'exchanges' : 'queues';
  return html`
    ${crumbs(['Policies', '#/policies'])}
    <div class="head"><h1 tabindex="-1">${p.name}</h1>${label(operator && 'operator policy')}
      ${page.may(operator ? 'administrator' : 'policymaker') ? html`<div class="buttons">
        <button type="button" @click=${() => editPolicy(operator, p)}>Edit</button>
        ${menu('More', [['Delete policy…', () => remove(p, operator), true]])}</div>` : nothing}</div>
    ${section('Settings', html`<div class="inside">${pairs({ 'Virtual host': p.vhost, Pattern: html`<code>${p.pattern}</code>`,
      'Applies to': targets[p['apply-to']], Priority: String(p.priority), ...Object.fromEntries(settings) })}</div>`)}
    ${section(`In effect for these ${kind}`, table(page, {
      caption: `In effect for these ${kind}`, rows: list.items, list, key: o => o.name,
      empty: `This policy applies to no ${kind}. Either none match, or another policy has a higher priority.`,
      columns: [{ name: 'Name', cell: o => html`<a href=${to(kind, p.vhost, o.name)}>${exchangeName(o.name)}</a>` }],
    }), p['apply-to'] === 'all' && !operator
      ? html`<button type="button" @click=${() => page.ask({ of: other, page: undefined })}>Show ${other}</button>` : nothing)}`;
}
