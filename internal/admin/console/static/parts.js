// Small pieces that many pages are made of.
import { html, svg, nothing } from './lit/lit-html.js';
import { to } from './route.js';

const signs = {
  ok: svg`<path d="m4 8.5 2.7 2.7L12 5.6"/>`,
  warn: svg`<path d="M8 2.2 14.4 13.6H1.6z"/><path d="M8 6.4v3.2M8 11.6v.1"/>`,
  bad: svg`<path d="m4.3 4.3 7.4 7.4M11.7 4.3l-7.4 7.4"/>`,
  idle: svg`<path d="M4 8h8"/>`,
  info: svg`<circle cx="8" cy="8" r="5.8"/><path d="M8 7.4v3.4M8 5.1v.1"/>`,
  search: svg`<circle cx="7" cy="7" r="4.2"/><path d="m10.2 10.2 3.6 3.6"/>`,
  down: svg`<path d="m4 6 4 4 4-4"/>`,
  theme: svg`<circle cx="8" cy="8" r="5.6"/><path d="M8 2.4a5.6 5.6 0 0 1 0 11.2z" fill="currentColor"/>`,
  logo: svg`<path d="M8 4 3.5 12h9z"/><g fill="currentColor"><circle cx="8" cy="3.6" r="1.9"/><circle cx="3.4" cy="12" r="1.9"/><circle cx="12.6" cy="12" r="1.9"/></g>`,
};

export const icon = name => html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true" focusable="false">${signs[name]}</svg>`;

/** A state, as a word and a sign: tone is ok, warn, bad or idle; of a notice also info. */
export const state = (tone, word) => html`<span class="state ${tone}">${icon(tone)}${word}</span>`;

/**
 * Returns a link to a node's page, or only the text if the user may not open that page.
 * @param {{ may: (tag: string) => boolean }} page
 * @param {number|string} node
 * @param {unknown} [text]
 */
export const nodeLink = (page, node, text = node) => (page.may('monitoring') ? html`<a href=${to('nodes', node)}>${text}</a>` : text);

/** A quiet label beside a name. */
export const label = text => (text ? html`<span class="label">${text}</span>` : nothing);

/**
 * What stands above everything else on a page: tone as of state.
 * @param {string} tone
 * @param {unknown} text
 * @param {unknown} [actions]
 */
export const notice = (tone, text, actions = nothing) =>
  html`<div class="notice ${tone}">${icon(tone)}<div>${text}</div><div class="buttons">${actions}</div></div>`;

/** Figures beside each other: [name, value, what is said below it]. Those without a value are left out. */
export const facts = (...list) => html`<dl class="facts">${list.filter(f => f && f[1] !== undefined && f[1] !== nothing).map(
  ([name, value, below]) => html`<div><dt>${name}</dt><dd>${value}${below ? html`<small>${below}</small>` : nothing}</dd></div>`)}</dl>`;

/**
 * A part of a page, with its heading and buttons beside it.
 * @param {unknown} title
 * @param {unknown} content
 * @param {unknown} [actions]
 */
export const section = (title, content, actions = nothing) =>
  html`<section><header><h2>${title}</h2><div class="buttons">${actions}</div></header>${content}</section>`;

/** Views of the same page or of near ones: [name, address, whether it is this one]. */
export const tabs = (name, list) => html`<nav class="tabs" aria-label=${name}>${list.filter(Boolean).map(([text, href, here]) =>
  html`<a href=${href} aria-current=${here ? 'page' : nothing}>${text}</a>`)}</nav>`;

/** What a page is part of: crumbs(['Queues', '#/queues'], ['shop', '#/queues?vhost=shop']). */
export const crumbs = (...list) => html`<nav class="crumbs" aria-label="Breadcrumb">${list.filter(Boolean).map(([name, href], i) =>
  html`${i ? html`<span aria-hidden="true">/</span>` : nothing}<a href=${href}>${name}</a>`)}</nav>`;

/** Closes a menu and focuses its button, to which a dialog that one of its items opens then returns. */
export function closeMenu(details) {
  details.open = false;
  details.querySelector('summary').focus();
}

/** What can be done beside the main action: [name, function, danger]. */
export function menu(name, list) {
  const items = list.filter(Boolean);
  if (!items.length) return nothing;
  const run = fn => e => { closeMenu(e.target.closest('details')); fn(); };
  return html`<details class="menu"><summary>${name}${icon('down')}</summary><ul>${items.map(([text, fn, danger]) =>
    html`<li class=${danger ? 'apart' : ''}><button type="button" class=${danger ? 'danger' : ''} @click=${run(fn)}>${text}</button></li>`)}
    </ul></details>`;
}

/** A table of names and values: what is undefined is left out. */
export const pairs = object => html`<dl class="pairs">${Object.entries(object).filter(([, v]) => v !== undefined).map(([k, v]) =>
  html`<dt>${k}</dt><dd>${typeof v === 'object' && v !== null && !v.strings && !Array.isArray(v) ? JSON.stringify(v) : v === null ? 'null' : v === true ? 'yes' : v === false ? 'no' : v}</dd>`)}</dl>`;

let late; // what was typed last is asked for once the typing rests

/** A text field that filters a list by what stands in the address, as it is typed. */
export function filter(page, name, hint, label = 'Filter') {
  const set = value => page.ask({ [name]: value, page: undefined }, true);
  const typed = e => {
    const value = page.state.typed = e.target.value;
    clearTimeout(late);
    late = setTimeout(set, 250, value);
  };
  const key = e => {
    if (e.key !== 'Escape' || !e.target.value) return;
    e.stopPropagation();
    clearTimeout(late);
    page.state.typed = e.target.value = '';
    set('');
  };
  // What is typed while an answer is under way stays.
  const value = document.activeElement?.name === name ? page.state.typed : undefined;
  return html`<label class="filter">${icon('search')}<span class="unseen">${label}</span>
    <input type="search" placeholder=${hint} name=${name} .value=${value ?? page.route.query[name] ?? ''} spellcheck="false" autocomplete="off"
      @input=${typed} @keydown=${key}></label>`;
}

/** What stands where a filter leaves nothing, or where there is nothing at all yet. */
export const nothingYet = (page, name, yet) => (page.route.query[name]
  ? html`<p>No results for <b>${page.route.query[name]}</b>.</p>
    <button type="button" @click=${() => page.ask({ [name]: '', page: undefined }, true)}>Clear filter</button>`
  : yet);

/** The tabs of what administrators and policymakers set. */
export const adminTabs = page => tabs('Admin', [
  page.may('administrator') && ['Users', to('users'), page.route.page === 'users'],
  page.may('monitoring') && ['Access rules', to('acls'), page.route.page === 'acls'],
  ['Virtual hosts', to('vhosts'), page.route.page === 'vhosts'],
  ['Policies', to('policies'), page.route.page === 'policies'],
  page.may('transfers') && ['Shovels', to('shovels'), page.route.page === 'shovels'],
  page.may('transfers') && ['Federation', to('federation'), page.route.page === 'federation'],
  page.may('monitoring') && ['Links', to('links'), page.route.page === 'links'],
  page.may('administrator') && ['Limits', to('limits'), page.route.page === 'limits'],
  page.may('administrator') && ['Definitions', to('definitions'), page.route.page === 'definitions'],
  page.may('administrator') && ['Backups', to('backups'), page.route.page === 'backups'],
  page.may('administrator') && ['Audit log', to('audit'), page.route.page === 'audit'],
]);
