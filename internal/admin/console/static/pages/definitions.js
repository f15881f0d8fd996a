// All that is declared, in one file: to keep it, or to bring it to another broker.
import { html } from '../lit/lit-html.js';
import { get as call, part, post } from '../api.js';
import { ask, report } from '../dialog.js';
import { adminTabs, section } from '../parts.js';
import { hostNames } from './exchanges.js';

export const title = 'Definitions';

export const load = async (get, route, page) => page.data ?? { hosts: await hostNames() };

const kinds = { users: 'users', vhosts: 'virtual hosts', permissions: 'permissions', topic_permissions: 'topic permissions', parameters: 'parameters',
  global_parameters: 'global parameters', policies: 'policies', queues: 'queues', exchanges: 'exchanges', bindings: 'bindings' };

export const view = ({ hosts }, page) => html`
  <div class="head"><h1 tabindex="-1">Definitions</h1><p>Export or import users, virtual hosts, permissions, policies, exchanges, queues and bindings in RabbitMQ's JSON format. Messages are not included.</p></div>
  ${adminTabs(page)}
  <div class="two">
    ${section('Export', html`<form class="inside buttons" @submit=${e => { e.preventDefault(); download(e.target.elements.vhost.value); }}>
      <select name="vhost" aria-label="Export from"><option value="">All virtual hosts</option>${hosts.map(h => html`<option value=${h}>Virtual host ${h}</option>`)}</select>
      <button class="main">Download</button></form>`)}
    ${section('Import', html`<form class="inside buttons" @submit=${e => { e.preventDefault(); upload(e.target.elements, page); }}>
      <input type="file" name="file" accept=".json,application/json" required aria-label="File">
      <select name="vhost" aria-label="Import into"><option value="">All virtual hosts</option>${hosts.map(h => html`<option value=${h}>Virtual host ${h}</option>`)}</select>
      <button>Preview changes</button></form>`)}
  </div>`;

const path = vhost => 'definitions' + (vhost ? '/' + part(vhost) : '');

function download(vhost) {
  const link = document.createElement('a');
  link.href = 'api/' + path(vhost);
  link.download = `trine-${(vhost || 'all').replace(/[^\w.-]+/g, '_')}-${new Date().toISOString().slice(0, 10)}.json`;
  link.click();
}

/** What tells one definition from another of its kind. */
const keyOf = (kind, d) => JSON.stringify(kind === 'bindings' ? [d.vhost, d.source, d.destination_type, d.destination, d.routing_key, d.arguments]
  : ['permissions', 'topic_permissions'].includes(kind) ? [d.vhost, d.user, d.exchange] : [d.vhost, d.component, d.name]);

/** Text that is the same for the same value, whatever the order of its keys. */
const plain = v => JSON.stringify(v, (_, x) => (x && typeof x === 'object' && !Array.isArray(x) ? Object.fromEntries(Object.entries(x).sort()) : x));

function compare(now, next) {
  return Object.entries(kinds).filter(([kind]) => next[kind]?.length).map(([kind, name]) => {
    const there = new Map((now[kind] ?? []).map(d => [keyOf(kind, d), plain(d)]));
    const fresh = next[kind].filter(d => !there.has(keyOf(kind, d)));
    const other = next[kind].filter(d => there.has(keyOf(kind, d)) && there.get(keyOf(kind, d)) !== plain(d));
    return { name, fresh, other, same: next[kind].length - fresh.length - other.length };
  });
}

/** A file's text, in the encodings that editors and Windows save. */
async function textOf(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const mark = (bytes[0] << 8) | bytes[1];
  try {
    return new TextDecoder({ 0xfffe: 'utf-16le', 0xfeff: 'utf-16be' }[mark] ?? 'utf-8', { fatal: true }).decode(bytes);
  } catch {
    throw new Error(`${file.name} is not valid UTF-8 or UTF-16. Save it as UTF-8 and try again.`);
  }
}

async function upload({ file, vhost }, page) {
  let text, changes;
  try {
    text = await textOf(file.files[0]);
    const next = JSON.parse(text);
    changes = compare(await call(path(vhost.value)), next);
  } catch (e) {
    report(e instanceof SyntaxError ? `${file.files[0].name} is not valid JSON: ${e.message}` : e.message, true);
    return;
  }
  const names = list => (list.length ? html`${list.length}<small> ${list.slice(0, 5).map(d => d.name ?? d.user ?? d.destination).join(', ')}${list.length > 5 ? ' …' : ''}</small>` : '0');
  await ask({
    title: `Import ${file.files[0].name}`, wide: true, action: changes.length && 'Import',
    text: changes.length ? html`<p>The import adds new definitions and updates changed ones. It does not modify existing queues and exchanges, and it deletes nothing.</p>
      <div class="scroll"><table><caption>Changes</caption><thead><tr><th scope="col">Type</th><th scope="col">New</th><th scope="col">Changed</th><th scope="col" class="number">Unchanged</th></tr></thead>
      <tbody>${changes.map(c => html`<tr><td>${c.name}</td><td>${names(c.fresh)}</td><td>${names(c.other)}</td><td class="number">${c.same}</td></tr>`)}</tbody></table></div>`
      : 'The file contains no definitions.',
    run: async () => {
      await post(path(vhost.value), new Blob([text], { type: 'application/json' })); // as it is: numbers may be large
      report('Imported the definitions.');
    },
  });
  page.refresh();
}
