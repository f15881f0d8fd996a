// @ts-check
// One virtual host: who may use it, and its limits.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, part, Refusal } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, facts, label, menu } from '../parts.js';
import { queueProtocol } from '../protocols.js';
import { rabbit, to } from '../route.js';
import { count, rate } from '../text.js';
import { limits, load as loadLimits } from './limits.js';
import { permissions } from './permissions.js';
import { queueTypes } from './vhosts.js';

export const title = route => `Virtual host ${route.args[0]}`;

export async function load(get, { args: [name] }, page) {
  const path = `vhosts/${part(name)}`;
  const all = page.may('administrator');
  const own = async () => (await get('vhosts' + rabbit({ name }))).items.find(h => h.name === name);
  const [host, may, limited, queues] = await Promise.all([all ? get(path) : own(), all ? get(path + '/permissions') : undefined,
    loadLimits(get, undefined, page), maybe(get(`queues/${part(name)}?page=1&page_size=1&columns=name`))]);
  if (!host) throw new Refusal(404, 'Virtual host not found.');
  return { host, may, limited, queues: queues?.total_count, path };
}

const editVHost = (host, path) => ask({
  title: `Edit virtual host ${host.name}`, action: 'Save',
  fields: [{ name: 'description', label: 'Description', value: host.description },
    { name: 'type', label: 'Default queue type', options: queueTypes, value: host.default_queue_type }],
  requests: values => ({
    method: 'PUT', path: `${path}?mode=alter`,
    body: { description: values.description, default_queue_type: values.type === host.default_queue_type ? undefined : values.type },
  }),
  done: `Updated virtual host "${host.name}".`,
});

const deleteVHost = (host, path) => ask({
  title: `Delete virtual host ${host.name}`, action: 'Delete virtual host', type: host.name,
  text: 'This permanently deletes all queues, messages, exchanges, policies and permissions in the virtual host.',
  requests: () => ({ method: 'DELETE', path }),
  done: `Deleted virtual host "${host.name}".`,
  next: () => to('vhosts'),
});

export function view({ host: h, may, limited, queues, path }, page) {
  return html`
    ${crumbs(['Virtual hosts', '#/vhosts'])}
    <div class="head"><h1 tabindex="-1">${h.name}</h1>${(h.tags ?? []).map(label)}
      ${may ? html`<div class="buttons"><button type="button" @click=${() => editVHost(h, path)}>Edit</button>
        ${h.name === '/' ? nothing : menu('More', [['Delete virtual host…', () => deleteVHost(h, path), true]])}</div>` : nothing}
      ${h.description ? html`<p>${h.description}</p>` : nothing}</div>
    ${facts(['Queues', queues === undefined ? undefined : html`<a href=${to('queues', { protocol: queueProtocol, vhost: h.name })}>${count(queues)}</a>`],
      ['Messages', count(h.messages)], ['In', rate(h.message_stats?.publish_details?.rate ?? 0)],
      ['Out', rate(h.message_stats?.deliver_get_details?.rate ?? 0)])}
    ${may ? permissions(page, may, { vhost: h.name }) : nothing}
    ${limits(page, 'vhost', limited, h.name)}`;
}
