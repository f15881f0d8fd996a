// One exchange: where its messages go.
import { html, nothing } from '../lit/lit-html.js';
import { part, remove } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, facts, label, menu, pairs, section } from '../parts.js';
import { to } from '../route.js';
import { rate } from '../text.js';
import { bind, bindingsTable } from './bindings.js';
import { exchangeName } from './exchanges.js';
import { publishTo } from './publish.js';

export const title = route => `Exchange ${exchangeName(route.args[1])}`;

export async function load(get, { args: [vhost, name = ''] }) {
  const path = `exchanges/${part(vhost)}/${part(name || 'amq.default')}`;
  const [exchange, from, into] = await Promise.all([get(path), get(path + '/bindings/source'), get(path + '/bindings/destination')]);
  return { exchange, from, into, path };
}

export function view({ exchange: x, from, into, path }, page) {
  const own = x.name && !x.name.startsWith('amq.');
  const drop = () => ask({ title: `Delete the exchange ${x.name}`, danger: true, action: 'Delete the exchange',
    text: 'What is published to it from then on is refused. Queues keep their messages.',
    run: () => remove(path) }).then(done => { if (done !== undefined) location.hash = to('exchanges'); });
  return html`
    ${crumbs(['Exchanges', '#/exchanges'], x.vhost !== '/' && [x.vhost, to('vhosts', x.vhost)])}
    <div class="head"><h1 tabindex="-1">${exchangeName(x.name)}</h1>${label(x.type)}<div class="buttons">
      ${x.internal ? nothing : html`<button type="button" class="main" @click=${() => publishTo(page, x)}>Publish</button>`}
      ${own ? menu('More', [['Delete the exchange…', drop, true]]) : nothing}</div></div>
    ${x.message_stats ? facts(['In', rate(x.message_stats.publish_in_details?.rate)], ['Out', rate(x.message_stats.publish_out_details?.rate)]) : nothing}
    ${x.name ? section('Bindings', bindingsTable(page, from, 'destination', 'Nothing is bound: what is published here is dropped.'),
      html`<button type="button" @click=${() => bind(page, { vhost: x.vhost, source: x.name })}>Bind a queue</button>`)
      : section('Bindings', html`<p>The queue whose name is the routing key.</p>`)}
    ${into.length ? section('Bound to', bindingsTable(page, into, 'source')) : nothing}
    ${section('Settings', html`<div class="inside">${pairs({ 'Virtual host': x.vhost, Durable: x.durable,
      'Auto-delete': x.auto_delete, Internal: x.internal, Policy: x.policy || undefined, ...x.arguments })}</div>`)}`;
}
