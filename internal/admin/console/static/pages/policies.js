// Policies: settings for all queues and exchanges whose names fit.
import { html, nothing } from '../lit/lit-html.js';
import { get as call, maybe, part, put } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, filter, nothingYet, section } from '../parts.js';
import { rabbit, to } from '../route.js';
import { table } from '../table.js';
import { several } from '../text.js';
import { hostNames } from './exchanges.js';

export const title = 'Policies';

export async function load(get, { query }, page) {
  const [own, operators] = await Promise.all([get('policies' + rabbit(query)), page.may('administrator') ? maybe(get('operator-policies')) : undefined]);
  return { own, operators };
}

/** A policy's settings as text: max-length: 1000. */
export const settings = p => Object.entries(p.definition).map(([k, v]) => `${k}: ${typeof v === 'string' ? v : JSON.stringify(v)}`).join('\n');

const columns = linked => [
  { name: 'Name', sort: linked && 'name', cell: p => (linked ? html`<a href=${to('policies', p.vhost, p.name)}>${p.name}</a>` : p.name) },
  { name: 'Virtual host', sort: linked && 'vhost', wide: true, cell: p => p.vhost },
  { name: 'Pattern', cell: p => html`<code>${p.pattern}</code>` },
  { name: 'Applies to', wide: true, cell: p => applies[p['apply-to']] ?? p['apply-to'] },
  { name: 'Settings', grow: true, wide: true, cell: p => html`<code>${settings(p).replaceAll('\n', ', ')}</code>` },
  { name: 'Priority', number: true, sort: linked && 'priority', cell: p => p.priority },
];

const settingsHelp = 'One setting per line. Common settings: max-length, max-length-bytes, overflow, message-ttl, expires, '
  + 'dead-letter-exchange, dead-letter-routing-key, max-age, consumer-timeout. For quorum queues: delivery-limit, '
  + 'delayed-retry-type (all, failed or returned), delayed-retry-min, delayed-retry-max. Durations are in milliseconds.';

const applies = { queues: 'queues', classic_queues: 'classic queues', quorum_queues: 'quorum queues', streams: 'streams',
  exchanges: 'exchanges', all: 'queues and exchanges' };

export const view = ({ own, operators }, page) => html`
  <div class="head"><h1 tabindex="-1">Policies</h1>${page.may('policymaker')
    ? html`<div class="buttons"><button type="button" class="main" @click=${() => edit()}>Create policy</button></div>` : nothing}</div>
  ${adminTabs(page)}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, { caption: 'Policies', rows: own.items, list: own, sort: 'name', key: p => p.vhost + '\n' + p.name, columns: columns(true),
    empty: nothingYet(page, 'name', html`<p>No policies yet. A policy sets limits, expiration or dead-lettering for all queues whose names match a pattern.</p>`) })}
  ${operators?.length ? section('Operator policies (take precedence)', table(page, { caption: 'Operator policies', rows: operators,
    key: p => p.vhost + '\n' + p.name, columns: columns(false) })) : nothing}`;

/** Values are JSON where they are; else text. */
function read(text) {
  const found = {};
  for (const line of text.split('\n').filter(l => l.trim())) {
    const [, name, value] = /^\s*([\w-]+)\s*:\s*(.*?)\s*$/.exec(line) ?? [];
    if (!name) throw new Error(`Invalid setting "${line}". Use the format "name: value".`);
    try { found[name] = JSON.parse(value); } catch { found[name] = value; }
  }
  return found;
}

/** Makes a policy, or changes one. Says meanwhile which queues it would fit. */
export async function edit(policy) {
  const hosts = policy ? [policy.vhost] : await hostNames();
  const fits = { asked: '', said: nothing };
  const preview = (v, draw) => {
    const asked = JSON.stringify([v.vhost, v.pattern]);
    if (asked !== fits.asked && v.pattern) {
      fits.asked = asked;
      const q = new URLSearchParams({ page: 1, page_size: 4, use_regex: true, columns: 'name', name: v.pattern });
      maybe(call(`queues/${part(v.vhost)}?${q}`)).then(list => {
        if (fits.asked !== asked) return;
        fits.said = !list ? nothing : html`<p class="quiet">${!list.filtered_count ? 'No queues match this pattern.'
          : `Matches ${several(list.filtered_count, 'queue')}: ${list.items.map(q => q.name).join(', ')}${list.filtered_count > 4 ? ' …' : ''}`}</p>`;
        draw();
      }, error => {
        if (fits.asked !== asked) return;
        fits.said = html`<p class="quiet">${error.message}</p>`;
        draw();
      });
    }
    return fits.said;
  };
  const made = await ask({
    title: policy ? `Edit policy ${policy.name}` : 'Create a policy', action: policy ? 'Save' : 'Create policy', wide: true, preview,
    fields: [!policy && { name: 'name', label: 'Name', required: true },
      { name: 'vhost', label: 'Virtual host', options: hosts, value: hosts.includes('/') ? '/' : hosts[0] },
      { name: 'pattern', label: 'Pattern', required: true, value: policy?.pattern ?? '', placeholder: '^orders\\.', help: 'Regular expression that matches queue or exchange names.' },
      { name: 'apply', label: 'Applies to', options: Object.entries(applies), value: policy?.['apply-to'] ?? 'queues' },
      { name: 'definition', label: 'Settings', rows: 4, required: true, value: policy ? settings(policy) : '', placeholder: 'max-length: 100000\noverflow: reject-publish',
        help: settingsHelp },
      { name: 'priority', label: 'Priority', type: 'number', value: policy?.priority ?? 0, help: 'If several policies match, the one with the highest priority applies.' }].filter(Boolean),
    run: async v => {
      const name = policy?.name ?? v.name;
      await put(`policies/${part(v.vhost)}/${part(name)}`, { pattern: v.pattern, 'apply-to': v.apply, definition: read(v.definition), priority: Number(v.priority) });
      return to('policies', v.vhost, name);
    },
  });
  if (made && !policy) location.hash = made;
  return made;
}
