// Tables of rows that may change every few seconds.
import { html, nothing } from './lit/lit-html.js';
import { repeat } from './lit/directives/repeat.js';
import { count, several } from './text.js';

/*
 * table(page, {
 *   caption: 'Queues and topics',       said to screen readers
 *   rows, key: row => row.name,         what one row is known by
 *   columns: [{
 *     name: 'Waiting',                  its heading
 *     cell: row => count(row.waiting),
 *     sort: 'waiting',                  the heading sorts by this; 'sort' in the address has it
 *     by: row => row.waiting,           where the rows are all here: what to sort by
 *     number: true, wide: true,         right-aligned; only where there is room
 *     short: true, grow: true,          as narrow as its text; as wide as there is room
 *   }],
 *   sort: '-waiting',                   if the address says nothing
 *   list,                               the answer that rows are a page of: shows where one is
 *   empty: html`…`,                     instead of a table without rows
 * })
 */
export function table(page, t) {
  const sort = page.route.query.sort ?? t.sort ?? '';
  const by = t.columns.find(c => c.by && c.sort === sort.replace(/^-/, ''))?.by;
  let rows = by ? sorted(t.rows, by, sort.startsWith('-')) : t.rows;
  if (!rows.length) return html`<div class="empty">${t.empty ?? 'No items.'}</div>`;
  rows = steady(page, t, rows, sort);
  return html`
    <div class="scroll"><table class=${t.class ?? ''}>
      <caption>${t.caption}</caption>
      <thead><tr>${t.columns.map(c => heading(page, c, sort))}</tr></thead>
      <tbody>${repeat(rows, t.key, row => html`<tr class=${t.tone?.(row) ?? ''}>${t.columns.map(c => cell(c, row))}</tr>`)}
      </tbody></table></div>
    ${t.list ? pager(page, t.list) : nothing}`;
}

const shape = c => [c.number && 'number', c.short && 'short', c.wide && 'wide', c.grow && 'grow'].filter(Boolean).join(' ');

const cell = (c, row) => html`<td class=${shape(c)}>${c.cell(row)}</td>`;

function heading(page, c, sort) {
  if (!c.name) return html`<td class=${shape(c)}></td>`;
  if (!c.sort) return html`<th scope="col" class=${shape(c)}>${c.name}</th>`;
  const now = sort.replace(/^-/, '') === c.sort;
  const down = sort.startsWith('-');
  // Numbers are sorted from the greatest at first, names from A.
  const next = now ? (down ? c.sort : '-' + c.sort) : (c.number ? '-' : '') + c.sort;
  return html`<th scope="col" class=${shape(c)} aria-sort=${now ? (down ? 'descending' : 'ascending') : nothing}>
    <button type="button" class="sort" @click=${() => page.ask({ sort: next, page: undefined })}>${c.name}</button></th>`;
}

function sorted(rows, by, down) {
  const order = (a, b) => (typeof a === 'number' && typeof b === 'number' ? a - b
    : String(a).localeCompare(String(b), 'en', { numeric: true }));
  return rows.map(row => [by(row), row])
    .sort(([a], [b]) => (a ?? '') === '' || (b ?? '') === '' ? ((a ?? '') === '') - ((b ?? '') === '')
      : down ? order(b, a) : order(a, b))
    .map(([, row]) => row);
}

/** Rows stay in their order while the pointer or the focus is among them, as long as the question is the same. */
function steady(page, t, rows, sort) {
  const asked = JSON.stringify([t.caption, page.route.query]) + sort;
  const orders = page.state.orders ??= {};
  const before = orders[t.caption];
  if (before?.asked === asked && document.querySelector('tbody:hover, tbody:focus-within')) {
    const place = new Map(before.keys.map((k, i) => [k, i]));
    rows = rows.map((row, i) => [place.get(t.key(row)) ?? before.keys.length + i, row])
      .sort(([a], [b]) => a - b).map(([, row]) => row);
  }
  orders[t.caption] = { asked, keys: rows.map(t.key) };
  return rows;
}

function pager(page, list) {
  const { page: now, page_count: pages, page_size: size, filtered_count: fit, total_count: all } = list;
  const go = to => () => page.ask({ page: to > 1 ? to : undefined });
  const from = (now - 1) * size + 1;
  return html`<nav class="pager" aria-label="Pagination">
    <span>${pages > 1 ? `${count(from)} to ${count(Math.min(from + size - 1, fit))} of ` : ''}${several(fit, 'row')}${fit < all ? html` (filtered from ${count(all)})` : nothing}</span>
    ${pages > 1 ? html`
      <button type="button" ?disabled=${now <= 1} @click=${go(now - 1)}>Previous</button>
      <button type="button" ?disabled=${now >= pages} @click=${go(now + 1)}>Next</button>` : nothing}</nav>`;
}
