// @ts-check
// One exchange: where its messages go.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { charts } from '../history.js';
import { crumbs, facts, label, menu, notice, pairs, section } from '../parts.js';
import { to } from '../route.js';
import { rate } from '../text.js';
import { loadAllowed } from './allowed.js';
import { bind, bindingsTable } from './bindings.js';
import { exchangeName } from './exchanges.js';
import { publishTo } from './publish.js';

export const title = route => `Exchange ${exchangeName(route.args[1])}`;

export async function load(get, { args: [vhost, name = ''] }) {
  const path = `exchanges/${part(vhost)}/${part(name || 'amq.default')}`;
  const [exchange, from, into, allowed] = await Promise.all([get(path), get(path + '/bindings/source'), get(path + '/bindings/destination'),
    loadAllowed(get, { type: 'exchange', vhost, name: name || 'amq.default' })]);
  return { exchange, from, into, path, allowed };
}

const sharedNotice = x => notice('info', 'This exchange belongs to a shared topic. It routes each message to one of the topic\'s partitions.',
  html`<a class="button" href=${to('queues', x.vhost, `${x.name}-0`)}>Open the first partition</a>`);

function noBindings(x) {
  if (x.trine_shared) return 'No other bindings.';
  const alternate = x.arguments['alternate-exchange'];
  if (alternate) return `No bindings. Messages go to the alternate exchange "${alternate}".`;
  return x.policy ? 'No bindings.' : 'No bindings. Messages published to this exchange are unroutable.'; // a policy can set an alternate exchange
}

export function view({ exchange: x, from, into, path, allowed }, page) {
  const may = operation => allowed.operations.includes(operation);
  const own = x.name && !x.name.startsWith('amq.') && !x.trine_shared && may('create');
  const drop = () => ask({
    title: `Delete exchange ${x.name}`, action: 'Delete exchange',
    text: 'Messages published to this exchange will be rejected. Bound queues keep their messages.',
    requests: () => ({ method: 'DELETE', path }),
    done: `Deleted exchange "${x.name}".`,
    next: () => to('exchanges'),
  });
  return html`
    ${crumbs(['Exchanges', '#/exchanges'], x.vhost !== '/' && [x.vhost, to('vhosts', x.vhost)])}
    <div class="head"><h1 tabindex="-1">${exchangeName(x.name)}</h1>${label(x.type)}<div class="buttons">
      ${x.internal || !may('write') ? nothing : html`<button type="button" class="main" @click=${() => publishTo(page, x)}>Publish</button>`}
      ${own ? menu('More', [['Delete exchange…', drop, true]]) : nothing}</div></div>
    ${x.trine_shared ? sharedNotice(x) : nothing}
    ${x.message_stats ? facts(['In', rate(x.message_stats.publish_in_details?.rate)], ['Out', rate(x.message_stats.publish_out_details?.rate)]) : nothing}
    ${charts(page, 'exchange', x)}
    ${x.name ? section('Bindings', bindingsTable(page, from, 'destination', may('read'), noBindings(x)),
      may('read') ? html`<button type="button" @click=${() => bind({ vhost: x.vhost, source: x.name })}>Add binding</button>` : nothing)
      : section('Bindings', html`<p>The default exchange routes each message to the queue whose name equals the routing key.</p>`)}
    ${into.length ? section('Incoming bindings', bindingsTable(page, into, 'source', may('write'))) : nothing}
    ${section('Settings', html`<div class="inside">${pairs({ 'Virtual host': x.vhost, Durable: x.durable,
      'Auto-delete': x.auto_delete, Internal: x.internal, Policy: x.policy || undefined, ...x.arguments })}</div>`)}`;
}
