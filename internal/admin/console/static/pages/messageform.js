// The form of the message search. Its fields are stored in the page's address.
import { html, nothing } from '../lit/lit-html.js';
import { descriptions } from '../protocols.js';
import { localTime } from '../text.js';

const advanced = ['offset', 'to_offset', 'since', 'until'];
const conditions = ['text', 'key', 'header', 'tag', 'partition', 'settled', ...advanced];

/** Reports whether the address restricts the search. */
export const filtered = query => conditions.some(name => name !== 'settled' && query[name]);

/**
 * Reports whether the newest messages come first. They do by default, unless the address specifies where to start.
 * @param {Record<string, string>} query
 */
function newestFirst({ order, from, offset, since }) {
  if (order) return order === 'newest';
  return from ? from === 'last' : !offset && !since; // older links use from
}

/**
 * Converts the address to the body of a search request. A malformed value is passed on, so that the server reports it.
 * @param {Record<string, string>} query
 */
export function requestOf({ protocol, vhost, name }, query) {
  const parsed = (text, parse) => (text ? (Number.isSafeInteger(parse(text)) ? parse(text) : text) : undefined);
  const headers = [];
  if (query.header) {
    const [headerName, value] = query.header.split(/=(.*)/s);
    headers.push({ name: headerName.trim(), value: value?.trim() });
  }
  if (query.tag) headers.push({ name: descriptions[protocol].tag_header, value: query.tag });
  return {
    protocol, vhost, name, headers, text: query.text, key: query.key,
    partition: parsed(query.partition, Number),
    from_offset: parsed(query.offset, Number),
    to_offset: parsed(query.to_offset, Number),
    since: parsed(query.since, Date.parse),
    until: parsed(query.until, Date.parse),
    order: newestFirst(query) ? 'newest' : 'oldest',
    settled: Boolean(query.settled || query.tail), // consumers acknowledge new messages faster than a tail polls
  };
}

/** Returns the form's values as a query for the address. */
function valuesOf(form) {
  const data = new FormData(form);
  const query = Object.fromEntries([...conditions, 'order'].map(name => [name, data.get(name)]));
  query.since &&= new Date(query.since).toISOString();
  query.until &&= new Date(Date.parse(query.until) + 999).toISOString(); // include the whole second
  return { ...query, from: undefined };
}

const field = (label, control) => html`<label class="field"><span>${label}</span>${control}</label>`;

/** Draws the form for a queue or topic. */
export function searchForm(page, o) {
  const { query } = page.route;
  const submit = e => {
    e.preventDefault();
    page.ask(valuesOf(e.target));
  };
  const apply = e => e.target.form.requestSubmit();
  const clear = e => {
    e.target.form.reset();
    page.ask(Object.fromEntries([...conditions, 'order', 'from'].map(name => [name, undefined])));
  };
  const toggleTail = e => page.ask({ ...valuesOf(e.target.form), tail: query.tail ? undefined : 1 });
  const text = (name, label, hint) => field(label, html`<input name=${name} .value=${query[name] ?? ''}
    placeholder=${hint} maxlength="1000" spellcheck="false" autocomplete="off">`);
  const offset = (name, label) => field(label, html`<input type="number" min="0" name=${name} .value=${query[name] ?? ''}>`);
  const time = (name, label) => field(label, html`<input type="datetime-local" step="1" name=${name} .value=${localTime(query[name])}>`);
  const choice = (name, label, current, options) => field(label, html`<select name=${name} @change=${apply}>${
    options.map(([value, title]) => html`<option value=${value} .selected=${value === current}>${title}</option>`)}</select>`);
  const partitions = (o.partition_list ?? []).map(p => [String(p.partition), p.name ? `${p.partition} (${p.name})` : p.partition]);
  return html`<form class="sheet message-search" role="search" aria-label="Messages" @submit=${submit}>
    <div class="fields">
      ${text('text', 'Body contains', 'Any text')}
      ${text('key', 'Key', 'Exact key')}
      ${descriptions[o.protocol].tag_header ? text('tag', 'Tag', 'Exact tag') : nothing}
      ${text('header', 'Header or property', 'name=value')}
      ${partitions.length > 1 ? choice('partition', 'Partition', query.partition ?? '', [['', 'All'], ...partitions]) : nothing}
      ${query.tail ? nothing : choice('order', 'Order', newestFirst(query) ? 'newest' : 'oldest', [['newest', 'Newest first'], ['oldest', 'Oldest first']])}
    </div>
    <details ?open=${advanced.some(name => query[name])}><summary>Offset and time</summary><div class="fields">
      ${offset('offset', 'From offset')}${offset('to_offset', 'To offset')}${time('since', 'Since')}${time('until', 'Until')}
    </div></details>
    <div class="buttons">
      <button class="main">Search</button>
      <button type="button" aria-pressed=${Boolean(query.tail)} @click=${toggleTail}>Live tail</button>
      <button type="button" @click=${clear}>Clear</button>
      ${o.kind === 'queue' && !query.tail ? html`<label class="check"><input type="checkbox" name="settled" value="1"
        .checked=${Boolean(query.settled)} @change=${apply}>Include acknowledged messages</label>` : nothing}
      <span class="quiet">Searching does not consume messages.</span>
    </div>
  </form>`;
}
