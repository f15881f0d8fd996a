// @ts-check
// Exchanges of RabbitMQ's clients.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { filter, nothingYet } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { rate } from '../text.js';
import { loadAllowed } from './allowed.js';
import { exchangeNames, nameField, vhostField } from './names.js';
import { objectTabs } from './objects.js';

export const title = 'Exchanges';

export async function load(get, { query }) {
  const [list, { vhosts }] = await Promise.all([get('exchanges' + rabbit(query)), loadAllowed(get, { type: 'exchange' })]);
  return { list, vhosts };
}

export const exchangeName = name => name || '(default)';

export const view = ({ list, vhosts }, page) => html`
  <div class="head"><h1 tabindex="-1">Exchanges</h1><div class="buttons">
    ${vhosts ? html`<button type="button" class="main" @click=${() => createExchange(vhosts)}>Create exchange</button>` : nothing}</div></div>
  ${objectTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, {
    caption: 'Exchanges', rows: list.items, list, sort: 'name', key: x => x.vhost + '\n' + x.name,
    empty: nothingYet(page, 'name', html`<p>You do not have access to any exchanges.</p>`),
    columns: [
      { name: 'Name', sort: 'name', grow: true, cell: x => html`<a href=${to('exchanges', x.vhost, x.name)}>${exchangeName(x.name)}</a>${
        x.vhost === '/' ? nothing : html` <small>${x.vhost}</small>`}` },
      { name: 'Type', sort: 'type', cell: x => x.type },
      { name: 'Durable', wide: true, cell: x => (x.durable ? 'yes' : 'no') },
      { name: 'In', number: true, sort: 'message_stats.publish_in_details.rate', cell: x => rate(x.message_stats?.publish_in_details?.rate) },
      { name: 'Out', number: true, sort: 'message_stats.publish_out_details.rate', cell: x => rate(x.message_stats?.publish_out_details?.rate) },
    ],
  })}`;

/** @param {string[]} hosts */
const createExchange = hosts => ask({
  title: 'Create an exchange', action: 'Create exchange',
  fields: [
    nameField,
    vhostField(hosts),
    { name: 'type', label: 'Type', options: Object.keys(about), help: values => about[values.type] },
    { name: 'alternate', label: 'Alternate exchange', isName: true, suggest: values => exchangeNames(values.vhost, values.alternate),
      help: 'Receives messages that match no binding. Leave empty to discard them.' },
  ],
  requests: values => ({
    method: 'PUT', path: `exchanges/${part(values.vhost)}/${part(values.name)}?mode=create`,
    body: { type: values.type, durable: true, arguments: values.alternate ? { 'alternate-exchange': values.alternate } : {} },
  }),
  done: (_, values) => `Created exchange "${values.name}".`,
  next: values => to('exchanges', values.vhost, values.name),
});

const about = { direct: 'Routes to queues whose binding key equals the routing key.',
  topic: 'Routes by pattern: * matches one word of the routing key, and # matches zero or more words.',
  fanout: 'Routes to all bound queues.', headers: 'Routes to queues whose binding matches the message headers.' };
