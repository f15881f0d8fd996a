// The messages of a queue or topic: search and live tail.
import { html, nothing } from '../lit/lit-html.js';
import { repeat } from '../lit/directives/repeat.js';
import { notice, state } from '../parts.js';
import { ask as queryString } from '../route.js';
import { bytes, count, moment, several } from '../text.js';
import { firstLine, messageView } from './message.js';
import { filtered, requestOf, searchForm } from './messageform.js';
import { listMax, MessageSearch } from './messagesearch.js';

const states = { waiting: ['idle', 'ready'], unacked: ['warn', 'unacked'], settled: ['ok', 'acked'] };

/** The search of each page. Every change of the address creates a new page, and so starts a new search. */
const searches = new WeakMap();

/** Draws the Messages tab of a queue or topic. */
export function browse(o, page) {
  const { query } = page.route;
  if (searches.get(page)?.changes !== page.changes) { // a dialog may have added, moved or deleted messages
    searches.get(page)?.search.abort();
    searches.set(page, { changes: page.changes, search: new MessageSearch(page, requestOf(o, query), Boolean(query.tail)) });
  }
  const { search } = searches.get(page);
  return html`
    ${searchForm(page, o)}
    ${search.problem ? notice('bad', search.problem) : nothing}
    ${search.openTransactions.map(t => notice('warn',
      `Partition ${t.partition} has an open transaction. Offsets ${count(t.offset)} to ${count(t.end - 1)} are not shown until it ends.`))}
    ${search.missing.length ? notice('warn',
      `The results are incomplete, because these partitions could not be read: ${search.missing.join(', ')}.`) : nothing}
    ${search.tail ? tailStatus(search) : searchStatus(search)}
    ${search.items.length ? list(search.items, o, page) : emptyList(search, query)}
    ${!search.tail && search.items.length > 20 && search.state !== 'complete' ? html`<div class="buttons">${control(search)}</div>` : nothing}`;
}

/** Draws the button that stops or continues a search. It stays the same element, so that it keeps the focus. */
function control(search) {
  const labels = search.tail ? { running: 'Pause', canceled: 'Resume', failed: 'Retry' }
    : { running: 'Cancel', canceled: 'Continue', more: 'Load more', failed: 'Retry' };
  const click = () => (search.state === 'running' ? search.cancel() : search.resume());
  return search.state === 'complete' ? nothing : html`<button type="button" @click=${click}>${labels[search.state]}</button>`;
}

/** @param {MessageSearch} search */
function searchStatus(search) {
  const found = `${search.dropped ? 'Showing the last' : 'Found'} ${several(search.items.length, 'message')}.`;
  const text = { running: 'Searching…', canceled: `Search canceled. ${found}`, more: found,
    complete: `Search complete. ${found}`, failed: 'Search failed.' }[search.state];
  return html`<div class="tools search-status">
    <span role="status">${text}</span>
    ${search.state === 'running' ? html`<progress aria-label="Search progress" max=${search.total || 1} value=${search.scanned}></progress>` : nothing}
    <span class="quiet">${search.total ? `Searched ${count(search.scanned)} of ${several(search.total, 'offset')}.` : nothing}</span>
    <div class="buttons">${control(search)}</div></div>`;
}

/** @param {MessageSearch} search */
function tailStatus(search) {
  const [tone, text] = { running: ['ok', 'Live, newest first'], canceled: ['idle', 'Paused'], failed: ['bad', 'Stopped'] }[search.state];
  return html`<div class="tools search-status">
    <span role="status">${state(tone, text)}</span>
    <span class="quiet">${search.dropped ? `Showing the latest ${listMax} messages.` : nothing}
      ${search.skipped ? `Skipped ${several(search.skipped, 'message')} that arrived or were removed too quickly.` : nothing}</span>
    <div class="buttons">${control(search)}</div></div>`;
}

function emptyList(search, query) {
  if (search.tail) return html`<div class="empty"><p>New messages will appear here.</p></div>`;
  if (search.state !== 'complete') return nothing;
  return html`<div class="empty"><p>${filtered(query) ? 'No messages match this search.' : 'No messages.'}</p></div>`;
}

const idOf = m => `${m.partition}/${m.offset}`;

const list = (items, o, page) => html`<div class="scroll"><table class="messages"><caption>Messages</caption>
  <thead><tr><th scope="col" class="number">${o.partitions > 1 ? 'Partition / offset' : 'Offset'}</th>
    <th scope="col" class="wide">Time</th><th scope="col" class="wide">Key</th><th scope="col" class="grow">Body</th>
    <th scope="col" class="number wide">Size</th>${o.kind === 'queue' ? html`<th scope="col">State</th>` : nothing}</tr></thead>
  <tbody>${repeat(items, idOf, m => row(m, o, page))}</tbody></table></div>`;

function row(m, o, page) {
  const open = page.state.open === idOf(m);
  const toggle = () => { page.state.open = open ? undefined : idOf(m); page.draw(); };
  const columns = (o.kind === 'queue' ? 3 : 2) + (matchMedia('(max-width: 900px)').matches ? 0 : 3);
  return html`<tr>
    <td class="number">${o.partitions > 1 ? html`<small>${m.partition} / </small>` : nothing}${count(m.offset)}</td>
    <td class="wide">${moment(m.at)}</td><td class="wide">${m.key ?? m.key_base64}</td>
    <td class="grow"><button type="button" class="plain body" aria-expanded=${open} @click=${toggle}>${firstLine(m, o.kind === 'topic')}</button></td>
    <td class="number wide">${bytes(m.bytes)}</td>${o.kind === 'queue' ? html`<td>${m.state ? messageState(m, o) : nothing}</td>` : nothing}</tr>
    ${open ? html`<tr class="opened"><td colspan=${columns}>${details(m, o, page)}</td></tr>` : nothing}`;
}

function details(m, { protocol, vhost, name, kind }, page) {
  const download = 'api/trine/v1/messages/body' + queryString({ protocol, vhost, name, partition: m.partition, offset: m.offset });
  return messageView(m, { download, file: `${name}-${m.partition}-${m.offset}`, tombstones: kind === 'topic', state: page.state, draw: page.draw });
}

/**
 * Returns the state of a queue's message. The API does not tell delayed messages and waiting dead letters from ready ones.
 * @param {{state: string}} message
 * @param {{delayed?: number, dead_letters?: number, waiting?: number}} queue
 */
function messageState(message, queue) {
  if (message.state !== 'waiting' || !(queue.delayed || queue.dead_letters)) return state(...states[message.state]);
  const possible = [queue.waiting && 'ready', queue.delayed && 'delayed', queue.dead_letters && 'dead letter'];
  return state('idle', possible.filter(Boolean).join(' or '));
}
