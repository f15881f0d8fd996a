// @ts-check
// Downloading and restoring backups.
import { html, nothing } from '../lit/lit-html.js';
import { Refusal } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, notice, pairs, section } from '../parts.js';
import { protocols } from '../protocols.js';
import { table } from '../table.js';
import { bytes, count, moment, several, withoutFlags } from '../text.js';
import { loadAllowed } from './allowed.js';
import { vhostNames } from './names.js';
import { download, inspect, restore, transfers } from './transfers.js';

export const title = 'Backups';

const rowsMax = 100;

export async function load(get, route, page) {
  const { cluster } = await loadAllowed(get, { type: 'queue' });
  if (!cluster.includes('alter')) throw new Refusal(403, 'You do not have permission to back up or restore the cluster.');
  transfers.onChange = page.draw;
  return transfers;
}

const running = transfer => Boolean(transfer && !transfer.done);

export const view = (_, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${adminTabs(page)}
  ${section('Back up', html`<div class="inside stack">
    <p>A backup contains messages, consumer offsets, definitions and users, including password hashes. Store it securely.</p>
    <div class="buttons"><button type="button" class="main" ?disabled=${running(transfers.download)}
      @click=${askDownload}>Download backup…</button></div>
    <div role="status">${downloadStatus(transfers.download)}</div></div>`)}
  ${section('Restore', html`<div class="inside stack">
    <label class="field"><span>Backup file</span>
      <input type="file" ?disabled=${running(transfers.restore)} @change=${e => selectFile(page, e.target.files[0])}></label>
    ${selectedFile(page)}
    <div role="status">${restoreStatus(transfers.restore)}</div></div>`)}
  ${page.state.report ? contents(page, page.state.report.contents) : nothing}`;

/** Returns "2 topics, 1 queue and 30 messages". */
function totals(result) {
  const items = result.contents ?? [];
  const queues = items.filter(item => item.kind === 'queue').length;
  return `${several(items.length - queues, 'topic')}, ${several(queues, 'queue')} and ${several(result.messages, 'message')}`;
}

const lines = list => html`<ul class="lines">${list.slice(0, rowsMax).map(line => html`<li>${line}</li>`)}
  ${list.length > rowsMax ? html`<li>and ${count(list.length - rowsMax)} more</li>` : nothing}</ul>`;

const omissions = result => (result.lacks?.length ? html`<p>The backup is incomplete:</p>${lines(result.lacks)}` : nothing);

const success = (result, text) => notice(result.lacks?.length ? 'warn' : 'ok',
  html`<p>${text}</p>${result.notes?.length ? lines(result.notes) : nothing}${omissions(result)}`);

const failure = (text, reason) => notice('bad', `${text}: ${withoutFlags(reason).replace(/^(restore|back up|read backup): /, '')}`);

function downloadStatus(transfer) {
  if (!transfer) return nothing;
  if (transfer.error) return failure('The backup failed', transfer.error);
  if (transfer.done) return success(transfer.backup, `Backed up ${totals(transfer.backup)} (${bytes(transfer.bytes)}).`);
  return html`<div class="progress" aria-live="off"><progress aria-label="Backup progress"></progress>
    <span>Downloaded ${bytes(transfer.bytes)}</span></div>`;
}

function restoreStatus(transfer) {
  if (!transfer) return nothing;
  if (transfer.error) return failure('The restore did not complete', transfer.error);
  if (transfer.done) return success(transfer.restored, `Restored ${totals(transfer.restored)}.`);
  return html`<div class="progress" aria-live="off">
    <progress aria-label="Restore progress" max=${transfer.size} value=${transfer.bytes}></progress>
    <span>${transfer.bytes < transfer.size ? `${bytes(transfer.bytes)} of ${bytes(transfer.size)}` : 'Finishing…'}</span>
    <button type="button" @click=${transfer.cancel}>Cancel restore</button></div>`;
}

const isSelective = values => values.scope === 'some';

/** Returns the fields that select topics and queues, with initial values. */
const selectionFields = (initial = {}) => [
  { name: 'scope', label: 'Scope', value: 'all', options: [['all', 'Everything'], ['some', 'Selected topics and queues']] },
  { name: 'topic', label: 'Topics', rows: 2, help: 'One name per line. * matches any characters.', when: isSelective },
  { name: 'queue', label: 'Queues and streams', rows: 2, when: isSelective },
  { name: 'vhost', label: 'Virtual host of the queues', placeholder: 'All', suggest: values => vhostNames(values.vhost), when: isSelective },
].map(field => ({ ...field, value: initial[field.name] ?? field.value }));

/** Returns the query parameters for the values of selectionFields. */
function selection(values) {
  const query = new URLSearchParams();
  if (!isSelective(values)) return query;
  for (const key of ['topic', 'queue']) {
    for (const pattern of values[key].split('\n').map(line => line.trim()).filter(Boolean)) query.append(key, pattern);
  }
  if (!query.size) throw new Error('Enter at least one topic or queue.');
  if (values.vhost) query.set('vhost', values.vhost);
  return query;
}

const askDownload = () => ask({
  title: 'Download a backup', action: 'Download', fields: selectionFields(),
  text: 'Clients can keep running during the backup.',
  run: values => download(selection(values)),
});

async function selectFile(page, file) {
  Object.assign(page.state, { file, report: undefined, problem: undefined });
  transfers.restore = undefined;
  page.draw();
  if (!file) return;
  const result = await inspect(file).catch(e => ({ problem: e.message }));
  if (page.state.file === file) Object.assign(page.state, result);
  page.draw();
}

function selectedFile(page) {
  const { file, report, problem } = page.state;
  if (!file) return html`<p class="quiet">Select a file to see what it contains. Nothing is restored until you confirm.</p>`;
  if (problem) return html`<div role="alert">${failure(`Cannot restore ${file.name}`, problem)}</div>`;
  if (!report) return html`<p class="quiet">Reading the file…</p>`;
  return html`
    ${pairs({ Created: moment(Date.parse(report.begun)), Release: report.release, Size: bytes(file.size),
      Scope: report.only?.join(', ') ?? 'whole cluster', Contents: totals(report) })}
    ${report.lacks.length ? notice('warn', omissions(report)) : nothing}
    <div class="buttons"><button type="button" class="main" ?disabled=${running(transfers.restore)}
      @click=${() => askRestore(page.state)}>Restore…</button></div>`;
}

/** Returns the values of selectionFields that select exactly one item of a backup. */
function only(item) {
  const pattern = item.name.replace(/[\\*?[]/g, '\\$&');
  if (item.kind === 'queue') return { scope: 'some', queue: pattern, vhost: item.vhost };
  return { scope: 'some', topic: `${item.protocol}/${pattern}` };
}

function contents(page, items) {
  const button = item => html`<button type="button" aria-label=${`Restore ${item.name}`} ?disabled=${running(transfers.restore)}
    @click=${() => askRestore(page.state, only(item))}>Restore…</button>`;
  return section('Contents of the file', html`${table(page, {
    caption: 'Contents of the file', rows: items.slice(0, rowsMax), empty: 'No topics or queues.',
    key: item => [item.protocol, item.vhost, item.name].join('\n'),
    columns: [
      { name: 'Name', cell: item => html`${item.name} <small>${item.vhost === '/' ? nothing : item.vhost}</small>` },
      { name: 'Type', wide: true, cell: item => `${protocols[item.protocol] ?? item.protocol} ${item.kind}` },
      { name: 'Messages', number: true, cell: item => (item.unreadable ? 'incomplete' : count(item.messages)) },
      { name: 'Size', number: true, wide: true, cell: item => bytes(item.bytes) },
      { name: '', number: true, cell: button },
    ],
  })}${items.length > rowsMax ? html`<p class="quiet">Showing the first ${rowsMax} of ${count(items.length)}.</p>` : nothing}`);
}

/** @param {{ file: File, excerpt: Blob }} backup */
const askRestore = ({ file, excerpt }, initial = {}) => ask({
  title: `Restore ${file.name}`, action: values => (values.force ? 'Overwrite and restore' : 'Restore'),
  text: 'Clients see no change until the whole file has been verified. If you restore everything, the users in the backup replace '
    + 'users with the same names, so you may have to log in again.',
  fields: [
    ...selectionFields(initial),
    { name: 'as', label: 'New name', placeholder: 'The same name', isName: true, help: 'Only for a single topic or queue.', when: isSelective },
    { name: 'force', type: 'checkbox', label: 'Overwrite existing topics and queues' },
  ],
  requests(values) {
    const options = selection(values);
    if (isSelective(values) && values.as) options.set('as', values.as);
    if (values.force) options.set('force', '1');
    options.set('size', String(file.size)); // the plan needs only the ends of the file
    async function send(path) {
      const confirmed = new URLSearchParams(path.slice(path.indexOf('?')));
      confirmed.delete('size');
      restore(file, confirmed); // the page shows its progress
    }
    return { method: 'POST', path: `trine/v1/backup?${options}`, body: excerpt, send };
  },
  done: 'Started the restore.',
});
