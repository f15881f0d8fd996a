// @ts-check
// Exporting and importing definitions.
import { html } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask, report } from '../dialog.js';
import { adminTabs, section } from '../parts.js';
import { hostNames } from './names.js';

export const title = 'Definitions';

export const load = async (get, route, page) => page.data ?? { hosts: await hostNames() };

export const view = ({ hosts }, page) => html`
  <div class="head"><h1 tabindex="-1">Definitions</h1>
    <p>The definitions of the whole cluster include users with their credentials, access rules, blocks, and the objects and settings of
      all protocols. Those of one virtual host are its exchanges, queues, bindings, policies and parameters, in RabbitMQ's format.
      Messages and consumer offsets are not included.</p></div>
  ${adminTabs(page)}
  <div class="two">
    ${section('Export', html`<form class="inside buttons" @submit=${e => { e.preventDefault(); download(e.target.elements.vhost.value); }}>
      <select name="vhost" aria-label="Export from"><option value="">Whole cluster</option>${hosts.map(h => html`<option value=${h}>Virtual host ${h}</option>`)}</select>
      <button class="main">Download</button></form>`)}
    ${section('Import', html`<form class="inside buttons" @submit=${e => { e.preventDefault(); upload(e.target.elements); }}>
      <input type="file" name="file" accept=".json,application/json" required aria-label="File">
      <select name="vhost" aria-label="Import into"><option value="">Whole cluster</option>${hosts.map(h => html`<option value=${h}>Virtual host ${h}</option>`)}</select>
      <button>Preview changes</button></form>`)}
  </div>`;

const path = vhost => (vhost ? `definitions/${part(vhost)}` : 'trine/v1/definitions');

function download(vhost) {
  const link = document.createElement('a');
  link.href = 'api/' + path(vhost);
  link.download = `trine-${(vhost || 'all').replace(/[^\w.-]+/g, '_')}-${new Date().toISOString().slice(0, 10)}.json`;
  link.click();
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

async function upload({ file: { files: [file] }, vhost: { value: vhost } }) {
  const text = await textOf(file).catch(e => report(e.message, true));
  if (text === undefined) return;
  const body = new Blob([text], { type: 'application/json' }); // parsing it would round large numbers
  await ask({
    title: `Import ${file.name}`, action: 'Import', wide: true,
    text: vhost ? `The file is imported into virtual host "${vhost}". Users, permissions and other cluster-wide sections are ignored, `
      + 'and existing queues and exchanges keep their settings. The plan lists those that differ.' : 'Objects that the file does not mention are kept.',
    requests: () => ({ method: 'POST', path: path(vhost), body }),
    done: 'Imported the definitions.',
  });
}
