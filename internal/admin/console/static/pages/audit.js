// The audit log: administrative changes, downloads and logins on all nodes.
import { html, noChange, nothing } from '../lit/lit-html.js';
import { adminTabs, filter, nothingYet, notice } from '../parts.js';
import { ask as query } from '../route.js';
import { table } from '../table.js';
import { count, localTime, moment } from '../text.js';

export const title = 'Audit log';

const outcomes = [['', 'All outcomes'], ['success', 'Succeeded'], ['denied', 'Denied'], ['failure', 'Failed']];

/** Returns the API's parameters for the records that the address selects, on all pages. */
const selection = q => ({ text: q.name, operation: q.operation, outcome: q.outcome, since: q.since, until: q.until, all: q.all && 'true' });

const reversed = q => Number(q.until) < Number(q.since);

export const load = async (get, { query: q }) => (reversed(q) ? { items: [] }
  : get('trine/v1/audit' + query({ ...selection(q), until: q.before ?? q.until, max: 200 })));

/** Returns the time of the newest record on the next page. Only an export has all of a millisecond that fills a page. */
const olderThan = items => Date.parse(items.at(-1).time) - (items[0].time === items.at(-1).time ? 1 : 0);

/** Draws one end of the time range. The range includes the whole second of its end. */
function timeField(page, name, label) {
  const set = ({ target: { value } }) => page.ask({ [name]: value && Date.parse(value) + (name === 'until' ? 999 : 0), before: undefined }, true);
  const value = document.activeElement?.name === name ? noChange : localTime(Number(page.route.query[name])); // do not disturb typing
  return html`<label class="inline">${label} <input type="datetime-local" step="1" max="9999-12-31T23:59:59" name=${name} .value=${value} @change=${set}></label>`;
}

function tools(page) {
  const q = page.route.query;
  const exportLink = (format, text) => html`<a class="button" download href=${'api/trine/v1/audit/export' + query({ ...selection(q), format })}>${text}</a>`;
  return html`<div class="tools">${filter(page, 'name', 'User, operation or object')}
      <label class="inline">Operations <input name="operation" placeholder="user, acl, queue.delete" spellcheck="false" autocomplete="off"
        .value=${document.activeElement?.name === 'operation' ? noChange : q.operation ?? ''}
        @change=${e => page.ask({ operation: e.target.value, before: undefined }, true)}></label>
      <select aria-label="Outcome" @change=${e => page.ask({ outcome: e.target.value, before: undefined }, true)}>${outcomes.map(([value, text]) =>
        html`<option value=${value} .selected=${value === (q.outcome ?? '')}>${text}</option>`)}</select>
      <label class="check"><input type="checkbox" .checked=${Boolean(q.all || q.name)} ?disabled=${Boolean(q.name)}
        @change=${e => page.ask({ all: e.target.checked && 1, before: undefined }, true)}>Include MQTT subscriptions and exclusive queues</label></div>
    <div class="tools">${timeField(page, 'since', 'From')}${timeField(page, 'until', 'To')}
      ${reversed(q) ? nothing : html`<div class="buttons">${exportLink('csv', 'Export CSV')}${exportLink('jsonl', 'Export JSON')}</div>`}</div>
    ${reversed(q) ? notice('warn', 'The end of the time range is before its start.') : nothing}`;
}

/** @param {{ user?: string, auth_backend?: string, address?: string, protocol: string }} record */
const client = record => html`${record.auth_backend ? `${record.auth_backend}:` : ''}${record.user || 'unknown'}
  <small>${record.protocol} ${record.address}</small>`;

/** @param {{ object?: { name?: string, vhost?: string }, details?: Record<string, string> }} record */
const object = ({ object: o = {}, details = {} }) => html`${o.name}
  <small>${Object.entries({ ...(o.vhost && { vhost: o.vhost }), ...details }).map(([key, value]) => `${key}: ${value}`).join('; ')}</small>`;

/** @param {{ outcome: string, count?: number, reason?: string }} record */
const outcome = record => html`${outcomes.find(([value]) => value === record.outcome)?.[1]}${record.count > 1 ? ` ${count(record.count)} times` : ''}
  <small>${record.reason}</small>`;

export function view({ source, items, more, incomplete, missing, warnings }, page) {
  const head = html`<div class="head"><h1 tabindex="-1">Audit log</h1><p>Administrative changes, downloads and logins on all nodes.</p></div>
    ${adminTabs(page)}
    ${missing ? notice('warn', `The audit files of node ${missing.join(', ')} could not be searched.`) : nothing}`;
  if (source === 'off') {
    return html`${head}<p>The audit log is off. To turn it on, start the nodes with <code>--audit-stream</code> or <code>--audit-file</code>.</p>`;
  }
  return html`${head}
    ${incomplete ? notice('warn', 'The search timed out, so records may be missing.') : nothing}
    ${warnings?.map(text => notice('warn', text[0].toUpperCase() + text.slice(1)))}
    ${tools(page)}
    ${table(page, {
      caption: title, rows: items, key: r => r.id,
      empty: nothingYet(page, 'name', html`<p>No records were found.</p>`),
      columns: [
        { name: 'Time', cell: r => html`<time datetime=${r.time}>${moment(Date.parse(r.time))}</time>` },
        { name: 'User', wide: true, cell: client },
        { name: 'Operation', wide: true, cell: r => r.operation },
        { name: 'Object', grow: true, cell: r => html`<div class="narrow"><b>${r.operation}</b> by ${r.user || 'unknown'}</div>${object(r)}` },
        { name: 'Outcome', cell: outcome },
        { name: 'Node', number: true, wide: true, cell: r => r.node },
      ],
    })}
    <div class="buttons">
      ${page.route.query.before ? html`<button type="button" @click=${() => page.ask({ before: undefined })}>Newest</button>` : nothing}
      ${more ? html`<button type="button" @click=${() => page.ask({ before: Math.max(olderThan(items), Number(page.route.query.since ?? 0)) })}>Older</button>` : nothing}</div>`;
}
