// What stands around every page: where one can go, how old the figures are, who one is.
import { html, nothing } from './lit/lit-html.js';
import { icon, notice } from './parts.js';
import { changeOwnPassword } from './password.js';
import { to } from './route.js';
import { search } from './search.js';
import { logOut } from './session.js';
import { clock, sentence } from './text.js';

const screens = [['Overview', '#/', ['']], ['Queues and topics', '#/queues', ['queues', 'topics', 'exchanges', 'shared']],
  ['Groups', '#/groups', ['groups', 'transactions']], ['Clients', '#/connections', ['connections', 'clients', 'channels', 'sessions', 'retained', 'events']],
  ['Durability', '#/durability', ['durability'], 'monitoring'], ['Nodes', '#/nodes', ['nodes', 'brokers'], 'monitoring'],
  ['Admin', '#/vhosts', ['users', 'acls', 'vhosts', 'policies', 'shovels', 'federation', 'links', 'limits', 'definitions', 'backups', 'audit']]];

export function frame(app) {
  const { page, me } = app;
  return html`
    <a class="skip" href="#content" @click=${skip}>Skip to content</a>
    <header class="top">
      <a class="home" href="#/" aria-label="Trine overview">${icon('logo')}<b>Trine</b></a>
      ${app.cluster && app.cluster !== 'trine' ? html`<span class="cluster">${app.cluster}</span>` : nothing}
      <nav aria-label="Main">${screens.filter(s => !s[3] || page.may(s[3])).map(([name, href, pages]) =>
        html`<a href=${href} aria-current=${pages.includes(page.route.page) ? 'page' : nothing}>${name}</a>`)}</nav>
      <button type="button" class="find" @click=${() => search(page.may)} aria-label="Search">${icon('search')}<span>Search</span><kbd>/</kbd></button>
      <span class="age">${page.at ? html`<span>Updated</span> <time>${clock(page.at)}</time>` : nothing}</span>
      <button type="button" class="quiet" @click=${() => { theme(); page.draw(); }} aria-label=${`Theme: ${themeNow()}`} title=${`Theme: ${themeNow()}`}>${icon('theme')}</button>
      <details class="menu"><summary><span>${me.name}</span>${icon('down')}</summary><ul>
        <li class="said">${me.tags.join(', ') || 'no tags'}</li>
        ${me.is_internal_user === false ? nothing : html`<li><button type="button" @click=${changeOwnPassword}>Change password…</button></li>`}
        <li><button type="button" @click=${logOut}>Log out</button></li></ul></details>
    </header>
    ${roleBanner(app)}
    ${old(app)}
    <main id="content" tabindex="-1" class=${page.problem && page.data ? 'old' : ''} aria-busy=${!page.complete} data-address=${page.address}>
      ${content(page)}</main>
    <div id="report" role="status"></div>`;
}

function content(page) {
  if (page.data !== undefined) return page.module.view(page.data, page);
  const title = html`<h1 tabindex="-1">${page.title ?? 'Trine'}</h1>`;
  if (!page.problem) return html`${title}<p class="quiet">Loading…</p>`;
  if (page.problem.isOutage) {
    return html`${title}<div class="empty"><p><b>The cluster cannot provide this page now.</b> ${sentence(page.problem.message)}</p>
      <a href="#/">View the outage</a></div>`;
  }
  return html`${title}<div class="empty"><p>${{ 403: 'You do not have permission to view this page.', 404: 'This page does not exist, or you do not have permission to view it.' }[page.problem.status] ?? page.problem.message}</p>
    <a href="#/">Overview</a></div>`;
}

/**
 * Says that a standby link has made the cluster read-only.
 * @param {{ page: any, role?: { link?: string, phase?: string, text?: string } }} app
 */
function roleBanner({ page, role }) {
  if (!role?.text) return nothing;
  const elsewhere = page.may('monitoring') && page.route.page !== 'links';
  const details = elsewhere ? html`<a class="button" href=${to('links', role.link)}>View link</a>` : nothing;
  return html`<aside class="above" aria-label="Role of this cluster">
    ${notice(role.phase === 'fenced' ? 'bad' : 'warn', html`<p><b>${role.text}</b></p>`, details)}</aside>`;
}

/** Says that the figures are old, and where there may be newer ones. */
function old({ page, others }) {
  if (!page.problem || page.data === undefined) return nothing;
  return html`<div class="above" role="alert">${notice('bad', html`${page.problem.message} Showing data from
    <time>${clock(page.at)}</time>. Retrying every 5 seconds.`,
    page.problem.status ? nothing : others.map(n => html`<a class="button" href=${`${n.consoleURL}/${location.hash}`}>Open node ${n.node}</a>`))}</div>`;
}

function skip(e) {
  e.preventDefault();
  document.getElementById('content').focus();
}

const themeNow = () => document.documentElement.dataset.theme ?? 'system';

/** Light, dark, as the system. */
function theme() {
  const root = document.documentElement.dataset;
  const next = { light: 'dark', dark: undefined }[root.theme ?? 'none'];
  const chosen = root.theme ? next : 'light';
  if (chosen) root.theme = chosen; else delete root.theme;
  try {
    if (chosen) localStorage.setItem('trine-theme', chosen); else localStorage.removeItem('trine-theme');
  } catch { /* storage is off: it holds until the page is loaded again */ }
}
