// Virtual hosts: parts of the broker with their own queues, exchanges and permissions.
import { html, nothing } from '../lit/lit-html.js';
import { get as call, maybe, part, put } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, label, nothingYet } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { count, rate } from '../text.js';

export const title = 'Virtual hosts';

export const load = (get, { query }) => get('vhosts' + rabbit(query));

/** What new queues are that do not say it. */
export const queueTypes = [['classic', 'Classic queue'], ['quorum', 'Quorum queue'], ['stream', 'Stream']];

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">Virtual hosts</h1>${page.may('administrator')
    ? html`<div class="buttons"><button type="button" class="main" @click=${make}>Create virtual host</button></div>` : nothing}</div>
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

async function make() {
  const made = await ask({
    title: 'Create a virtual host', action: 'Create virtual host',
    fields: [{ name: 'name', label: 'Name', required: true }, { name: 'description', label: 'Description' },
      { name: 'type', label: 'Default queue type', options: queueTypes }],
    run: async v => {
      if (await maybe(call(`vhosts/${part(v.name)}`))) throw new Error(`Virtual host "${v.name}" already exists.`);
      await put(`vhosts/${part(v.name)}`, { description: v.description, default_queue_type: v.type });
      return to('vhosts', v.name);
    },
  });
  if (made) location.hash = made;
}
