// The links to other clusters: a standby, and migrations from Kafka or RabbitMQ.
import { html, nothing } from '../lit/lit-html.js';
import { adminTabs, notice, state } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { count, sentence } from '../text.js';

export const title = 'Links';

export const load = get => get('trine/v1/links');

/** @typedef {Record<string, any>} Link an entry of GET /api/trine/v1/links */

const tones = { ok: 'ok', copying: 'idle', paused: 'warn', lagging: 'warn', no_standby: 'warn', unknown: 'warn' };

/** @param {Link} link */
export const tone = link => tones[link.state] ?? 'bad';

/** @param {Link} link */
export const linkState = link => state(tone(link), link.state.replace('_', ' '));

/** @param {number} messages -1 if unknown */
export const backlog = messages => (messages < 0 ? 'unknown' : count(messages));

/**
 * Formats a lag. It rounds up, so that it never understates the lag.
 * @param {number} ms -1 if unknown
 */
export function lag(ms) {
  if (ms < 0) return 'unknown';
  if (ms <= 10_000) return `${(Math.ceil(ms / 100) / 10).toFixed(1)} s`;
  if (ms <= 600_000) return `${Math.ceil(ms / 1000)} s`;
  return `${count(Math.ceil(ms / 60_000))} min`;
}

/**
 * Shows what the standby would lack if this site were lost.
 * @param {Link} link
 */
export function lossNotice(link) {
  const loss = link.if_lost;
  if (!loss) return nothing;
  const protects = !link.finding && loss.messages >= 0 && loss.lag_ms >= 0;
  return notice(protects ? 'info' : 'warn', html`<p><b>If this site is lost now:</b> ${loss.text}.</p>`);
}

/** @param {Link} link */
function nameCell(link) {
  return html`<a href=${to('links', link.name)}>${link.name}</a> <small>${link.kind} link</small>
    ${link.finding ? html`<div><small>${sentence(link.finding.text)}</small></div>` : nothing}`;
}

const empty = html`<p>No links yet. A link makes this cluster the standby of another one, or moves data in from a
  running Kafka or RabbitMQ.</p>
  <p>To create one, see <code>trine link create --help</code>.</p>`;

const columns = [
  { name: 'Name', grow: true, cell: nameCell },
  { name: 'Phase', short: true, wide: true, cell: link => link.phase },
  { name: 'State', short: true, cell: linkState },
  { name: 'Lag', number: true, cell: link => lag(link.lag_ms) },
  { name: 'Backlog', number: true, wide: true, cell: link => backlog(link.backlog) },
  { name: 'Peer', short: true, wide: true, cell: link => link.peer.map(url => html`<div>${url}</div>`) },
];

export const view = ({ items }, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${adminTabs(page)}
  ${items.map(lossNotice)}
  ${table(page, { caption: 'Links', rows: items, key: link => link.name, empty, columns })}`;
