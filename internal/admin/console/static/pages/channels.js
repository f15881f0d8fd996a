// The channels of AMQP 0-9-1 connections.
import { html } from '../lit/lit-html.js';
import { filter, nothingYet, state } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { count, none, rate } from '../text.js';
import { clientTabs } from './clients.js';

export const title = 'Channels';

export const load = (get, { query }) => get('channels' + rabbit(query));

const mode = channel => (channel.confirm && 'confirms') || (channel.transactional && 'transactions') || none;

function nameCell({ connection_details: connection, number }) {
  const [client] = connection.name.split(' -> ');
  return html`<a href=${to('connections', { name: connection.name })}>${client}</a> <small>channel ${number}</small>`;
}

/** Returns a sortable column for one of a channel's counters. */
const countColumn = (name, key, wide) => ({ name, sort: key, number: true, wide, cell: channel => count(channel[key]) });

/** Returns a sortable column for one of a channel's message rates. */
const rateColumn = (name, key) => ({ name, sort: `message_stats.${key}.rate`, number: true, wide: true,
  cell: channel => rate(channel.message_stats?.[key]?.rate) });

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${clientTabs(page)}
  <div class="tools">${filter(page, 'name', 'Client address')}</div>
  ${table(page, {
    caption: title, rows: list.items, list, sort: 'name', key: channel => channel.name,
    empty: nothingYet(page, 'name', html`<p>No channels are open. Only AMQP 0-9-1 connections have channels.</p>`),
    columns: [
      { name: 'Channel', sort: 'name', cell: nameCell },
      { name: 'User', sort: 'user', cell: channel => channel.user },
      { name: 'Virtual host', sort: 'vhost', wide: true, cell: channel => channel.vhost },
      { name: 'State', sort: 'state', wide: true, cell: channel => state(channel.state === 'running' ? 'ok' : 'warn', channel.state) },
      { name: 'Mode', wide: true, cell: mode },
      countColumn('Consumers', 'consumer_count', true),
      countColumn('Prefetch', 'prefetch_count', true),
      countColumn('Unacked', 'messages_unacknowledged', false),
      countColumn('Unconfirmed', 'messages_unconfirmed', true),
      rateColumn('In', 'publish_details'),
      rateColumn('Out', 'deliver_get_details'),
    ],
  })}`;
