// One link to another cluster. Operations that can lose data are left to the command line.
import { html, nothing } from '../lit/lit-html.js';
import { part, post } from '../api.js';
import { ask, report } from '../dialog.js';
import { crumbs, facts, label, notice, pairs, section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { count, moment, sentence } from '../text.js';
import { backlog, lag, linkState, lossNotice, tone } from './links.js';

/** @typedef {import('./links.js').Link} Link */

export const title = route => route.args[0];

/** @param {string} name */
const path = name => `trine/v1/links/${part(name)}`;

export const load = (get, route) => get(path(route.args[0]));

export const view = (link, page) => html`
  ${crumbs(['Links', to('links')])}
  <div class="head"><h1 tabindex="-1">${link.name}</h1>${label(`${link.kind} link`)}
    <div class="buttons">${pauseButton(link, page)}</div></div>
  ${findingNotice(link)}
  ${lossNotice(link)}
  ${facts(
    ['State', linkState(link)],
    ['Phase', link.phase, link.term && `term ${link.term}`],
    ['Lag', lag(link.lag_ms)],
    ['Backlog', backlog(link.backlog), 'messages'],
    ['Objects', link.total ? count(link.total) : undefined, link.problems && `${count(link.problems)} with problems`])}
  <div class="two">
    ${section('Connection', html`<div class="inside">${connection(link)}</div>`)}
    ${page.may('administrator') ? commandSection(link) : nothing}
  </div>
  ${link.warnings?.length ? section('Warnings', html`<div class="inside">${link.warnings.map(paragraph)}</div>`) : nothing}
  ${link.objects?.length ? section('Objects', objectTable(link, page)) : nothing}`;

/** @param {string} text */
const paragraph = text => html`<p>${text}</p>`;

/** @param {Link} link */
function findingNotice(link) {
  if (!link.finding) return nothing;
  const { text, next } = link.finding;
  return notice(tone(link), html`<p><b>${sentence(text)}</b></p>${next ? paragraph(sentence(next)) : nothing}`);
}

/** @param {Link} link */
function connection(link) {
  const lines = list => list.map(line => html`<div>${line}</div>`);
  const noContact = link.stale ? 'unknown' : 'never';
  const outdated = link.peer_phase && link.peer_phase !== 'unlinked' && !link.connected;
  return pairs({
    Peer: lines(link.peer),
    "Peer's phase": outdated ? `${link.peer_phase} (last heard)` : link.peer_phase,
    'Last contact': link.contact_at ? moment(link.contact_at) : noContact,
    Selection: link.selection ? lines(link.selection) : 'everything',
    'Runs on': link.node ? html`<a href=${to('nodes', link.node)}>node ${link.node}</a>` : 'no node',
  });
}

/** @param {Link} link */
function objectTable(link, page) {
  const nameCell = o => html`${o.name}${o.problem ? html`<div><small>${o.problem}</small></div>` : nothing}`;
  return table(page, {
    caption: 'Objects', rows: link.objects, key: o => o.name,
    columns: [
      { name: 'Name', grow: true, cell: nameCell },
      { name: 'State', short: true, wide: true, cell: o => o.state ?? (o.problem ? 'failing' : 'lagging') },
      { name: 'Backlog', number: true, sort: 'backlog', by: o => o.backlog, cell: o => backlog(o.backlog) },
    ],
  });
}

/** @param {Link} link */
function pauseButton(link, page) {
  const copies = link.kind === 'standby' ? ['standby', 'joining'].includes(link.phase) : link.phase !== 'complete';
  if (!page.may('administrator') || !copies) return nothing;
  const [text, action] = link.paused ? ['Resume', resume] : ['Pause', confirmPause];
  return html`<button type="button" @click=${() => page.act(() => action(link))}>${text}</button>`;
}

/** @param {Link} link */
function confirmPause(link) {
  return ask({
    title: `Pause link ${link.name}`, action: 'Pause link',
    text: 'Nothing is copied to this cluster until you resume the link, so its lag will grow.',
    requests: () => ({ method: 'POST', path: `${path(link.name)}/pause` }),
    done: `Paused link "${link.name}".`,
  });
}

/** @param {Link} link */
async function resume(link) {
  await post(`${path(link.name)}/resume`);
  report(`Resumed link "${link.name}".`);
}

const switchCommand = ['switch', 'Exchange the roles of the clusters without data loss.'];
const promoteCommand = ['promote', 'Take over after the primary is lost. Whatever was not copied will be missing.'];
const deleteCommand = ['delete', 'Delete the link.'];
const cutoverCommand = ['cutover', 'Check the source, and finish the migration after a confirmation.'];
const standbyCommands = {
  primary: [deleteCommand],
  standby: [switchCommand, promoteCommand],
  switching: [promoteCommand],
  fenced: [['rejoin', 'Make this cluster the standby. Messages that only it has are set aside.']],
};

/**
 * Lists the commands that apply in the link's phase. Names of links need no quoting in a shell.
 * @param {Link} link
 */
function commandSection(link) {
  const migrationCommands = link.phase === 'complete' ? [deleteCommand] : [cutoverCommand, deleteCommand];
  const commands = link.kind === 'standby' ? standbyCommands[link.phase] : migrationCommands;
  if (!commands) return nothing;
  const row = ([verb, text]) => html`<p>${text}</p>${copyable(`trine link ${verb} ${link.name}`)}`;
  return section('Commands', html`<div class="inside">${commands.map(row)}
    <p class="quiet">Select this cluster with <code>--http</code> or <code>--context</code>.</p></div>`);
}

/** @param {string} command */
function copyable(command) {
  return html`<div class="copyable"><code class="command">${command}</code>
    <button type="button" aria-label=${`Copy ${command}`} @click=${copy}>Copy</button></div>`;
}

/** @param {Event} event */
async function copy(event) {
  const code = event.currentTarget.previousElementSibling;
  try {
    await navigator.clipboard.writeText(code.textContent);
    report('Copied the command.');
  } catch { // browsers offer the clipboard only over HTTPS and on localhost
    getSelection().selectAllChildren(code);
    report('Selected the command. Press Ctrl+C or ⌘C to copy it.');
  }
}
