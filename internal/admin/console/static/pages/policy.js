// One policy, and the queues that it fits.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, part, remove } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, menu, pairs, section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { edit } from './policies.js';

export const title = route => `Policy ${route.args[1]}`;

export async function load(get, { args: [vhost, name], query }) {
  const path = `policies/${part(vhost)}/${part(name)}`;
  const policy = await get(path);
  const q = new URLSearchParams({ page: query.page ?? 1, page_size: 100, use_regex: true, columns: 'name,policy', name: policy.pattern });
  return { policy, path, queues: await maybe(get(`queues/${part(vhost)}?${q}`)) };
}

export function view({ policy: p, path, queues }, page) {
  const drop = () => ask({ title: `Delete policy ${p.name}`, action: 'Delete policy', danger: true,
    text: 'The settings in this policy, including any limits, will stop applying immediately.', run: () => remove(path),
  }).then(done => { if (done !== undefined) location.hash = to('policies'); });
  return html`
    ${crumbs(['Policies', '#/policies'])}
    <div class="head"><h1 tabindex="-1">${p.name}</h1>${page.may('policymaker') ? html`<div class="buttons">
      <button type="button" @click=${() => edit(p).then(done => done && page.refresh())}>Edit</button>
      ${menu('More', [['Delete policy…', drop, true]])}</div>` : nothing}</div>
    ${section('Settings', html`<div class="inside">${pairs({ Pattern: html`<code>${p.pattern}</code>`, 'Applies to': p['apply-to'].replace('_', ' '),
      Priority: String(p.priority), ...Object.fromEntries(Object.entries(p.definition).map(([k, v]) => [k, typeof v === 'string' ? v : JSON.stringify(v)])) })}</div>`)}
    ${queues ? section('Matching queues', table(page, { caption: 'Queues', rows: queues.items, list: queues, key: q => q.name,
      empty: 'No queues match this pattern.', columns: [
        { name: 'Name', cell: q => html`<a href=${to('queues', p.vhost, q.name)}>${q.name}</a>` },
        { name: 'Effective policy', cell: q => (q.policy === p.name ? 'this policy' : q.policy ? `${q.policy} (takes precedence)` : 'none') },
      ] })) : nothing}`;
}
