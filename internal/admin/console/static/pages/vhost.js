// One virtual host: who may use it, and its limits.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, part, put, Refusal, remove } from '../api.js';
import { ask } from '../dialog.js';
import { crumbs, facts, label, menu } from '../parts.js';
import { queueProtocol } from '../protocols.js';
import { rabbit, to } from '../route.js';
import { count, rate, several } from '../text.js';
import { limits } from './limits.js';
import { permissions } from './permissions.js';
import { queueTypes } from './vhosts.js';

export const title = route => `Virtual host ${route.args[0]}`;

export async function load(get, { args: [name] }, page) {
  const path = `vhosts/${part(name)}`;
  const all = page.may('administrator');
  const own = async () => (await get('vhosts' + rabbit({ name }))).items.find(h => h.name === name);
  const [host, may, limited, queues] = await Promise.all([all ? get(path) : own(), all ? get(path + '/permissions') : undefined,
    all ? maybe(get(`vhost-limits/${part(name)}`)) : undefined, maybe(get(`queues/${part(name)}?page=1&page_size=1&columns=name`))]);
  if (!host) throw new Refusal(404, 'Virtual host not found.');
  return { host, may, limited, queues: queues?.total_count, path };
}

export function view({ host: h, may, limited, queues, path }, page) {
  const alter = () => ask({
    title: `Edit virtual host ${h.name}`, action: 'Save',
    fields: [{ name: 'description', label: 'Description', value: h.description },
      { name: 'type', label: 'Default queue type', options: queueTypes, value: h.default_queue_type }],
    run: v => put(path, { description: v.description, default_queue_type: v.type, tags: (h.tags ?? []).join(',') }),
  }).then(done => done !== undefined && page.refresh());
  const drop = () => ask({
    title: `Delete virtual host ${h.name}`, action: 'Delete virtual host', danger: true, type: h.name,
    text: html`<p>This permanently deletes ${queues === undefined ? 'all queues' : several(queues, 'queue')} and all messages, exchanges, policies and permissions in the virtual host.</p>`,
    run: () => remove(path) }).then(done => { if (done !== undefined) location.hash = to('vhosts'); });
  return html`
    ${crumbs(['Virtual hosts', '#/vhosts'])}
    <div class="head"><h1 tabindex="-1">${h.name}</h1>${(h.tags ?? []).map(label)}
      ${may ? html`<div class="buttons"><button type="button" @click=${alter}>Edit</button>
        ${h.name === '/' ? nothing : menu('More', [['Delete virtual host…', drop, true]])}</div>` : nothing}
      ${h.description ? html`<p>${h.description}</p>` : nothing}</div>
    ${facts(['Queues', queues === undefined ? undefined : html`<a href=${to('queues', { protocol: queueProtocol, vhost: h.name })}>${count(queues)}</a>`],
      ['Messages', count(h.messages)], ['In', rate(h.message_stats?.publish_details?.rate ?? 0)],
      ['Out', rate(h.message_stats?.deliver_get_details?.rate ?? 0)])}
    ${may ? permissions(page, may, { vhost: h.name }) : nothing}
    ${may ? limits(page, limited?.length ? limited : [{ vhost: h.name, value: {} }], 'vhost') : nothing}`;
}
