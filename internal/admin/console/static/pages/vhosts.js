// @ts-check
// Virtual hosts: parts of the broker with their own queues, exchanges and permissions.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, label, nothingYet } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { count, rate } from '../text.js';
import { nameField } from './names.js';

export const title = 'Virtual hosts';

export const load = (get, { query }) => get('vhosts' + rabbit(query));

/** The choices for the type of a queue that is declared without one. */
export const queueTypes = [['classic', 'Classic queue'], ['quorum', 'Quorum queue'], ['stream', 'Stream']];

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">Virtual hosts</h1>${page.may('administrator')
    ? html`<div class="buttons"><button type="button" class="main" @click=${createVHost}>Create virtual host</button></div>` : nothing}</div>
  ${adminTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, {
    caption: 'Virtual hosts', rows: list.items, list, sort: 'name', key: h => h.name,
    empty: nothingYet(page, 'name', 'You do not have access to any virtual hosts.'),
    columns: [
      { name: 'Name', sort: 'name', cell: h => html`<a href=${to('vhosts', h.name)}>${h.name}</a> ${(h.tags ?? []).map(label)}` },
      { name: 'Description', grow: true, wide: true, cell: h => h.description },
      { name: 'Default queue type', wide: true, cell: h => h.default_queue_type },
      { name: 'Messages', number: true, cell: h => count(h.messages) },
      { name: 'In', number: true, cell: h => rate(h.message_stats?.publish_details?.rate ?? 0) },
      { name: 'Out', number: true, cell: h => rate(h.message_stats?.deliver_get_details?.rate ?? 0) },
    ],
  })}`;

const createVHost = () => ask({
  title: 'Create a virtual host', action: 'Create virtual host',
  fields: [nameField, { name: 'description', label: 'Description' }, { name: 'type', label: 'Default queue type', options: queueTypes }],
  requests: values => ({
    method: 'PUT', path: `vhosts/${part(values.name)}?mode=create`, body: { description: values.description, default_queue_type: values.type },
  }),
  done: (_, values) => `Created virtual host "${values.name}".`,
  next: values => to('vhosts', values.name),
});
