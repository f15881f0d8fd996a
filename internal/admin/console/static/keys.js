// The keyboard: what works on every page.
import { html } from './lit/lit-html.js';
import { ask } from './dialog.js';
import { closeMenu } from './parts.js';

const screens = { o: ['Overview', '#/'], q: ['Queues and topics', '#/queues'], g: ['Groups', '#/groups'],
  c: ['Clients', '#/connections'], d: ['Durability', '#/durability'], n: ['Nodes', '#/nodes'], a: ['Admin', '#/policies'] };

const help = () => ask({ title: 'Keyboard shortcuts', text: html`<dl class="pairs keys">
  <dt><kbd>/</kbd></dt><dd>Search</dd>
  ${Object.entries(screens).map(([key, [name]]) => html`<dt><kbd>g</kbd> <kbd>${key}</kbd></dt><dd>${name}</dd>`)}
  <dt><kbd>↑</kbd> <kbd>↓</kbd></dt><dd>Move between table rows</dd>
  <dt><kbd>Enter</kbd></dt><dd>Open the selected row</dd>
  <dt><kbd>Esc</kbd></dt><dd>Close a dialog or menu, or clear a filter</dd>
  <dt><kbd>?</kbd></dt><dd>Show keyboard shortcuts</dd></dl>` });

const writes = e => e.closest('input, textarea, select, [contenteditable]');

/** Moves to the next row that has something to open. */
function walk(e, step) {
  const here = document.activeElement.closest('tbody tr');
  if (!here && document.activeElement !== document.body && document.activeElement.tagName !== 'H1') return;
  const rows = [...document.querySelectorAll('main tbody tr')].filter(r => r.querySelector('a, button'));
  const next = here ? rows[rows.indexOf(here) + step] : rows[0];
  if (!next) return;
  e.preventDefault();
  next.querySelector('a, button').focus();
}

export function listen(search) {
  let went = 0; // when g was pressed
  addEventListener('keydown', e => {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    if (e.key === 'Escape') document.querySelectorAll('details.menu[open]').forEach(closeMenu);
    // A dialog that has just closed can keep the focus until the browser renders the next frame.
    if (e.target.closest('dialog:not([open])')) e.target.blur();
    if (document.querySelector('dialog[open]') || writes(document.activeElement) || !document.querySelector('main')) return;
    const screen = Date.now() - went < 1500 && screens[e.key];
    went = e.key === 'g' && !screen ? Date.now() : 0;
    if (screen) location.hash = screen[1];
    else if (e.key === '/') { e.preventDefault(); search(); }
    else if (e.key === '?') help();
    else if (e.key === 'ArrowDown') walk(e, 1);
    else if (e.key === 'ArrowUp') walk(e, -1);
  });
  addEventListener('click', e => {
    for (const menu of document.querySelectorAll('details.menu[open]')) if (!menu.contains(e.target)) menu.open = false;
  });
}
