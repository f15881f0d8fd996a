// @ts-check
// One message as it was sent.
import { html, nothing } from '../lit/lit-html.js';
import { report } from '../dialog.js';
import { bytes, unfolded } from '../text.js';

/** @import { MessagesMessage } from 'trine-api' */
/** @typedef {Omit<MessagesMessage, 'partition' | 'offset'>} Message */

/**
 * @typedef {object} Options
 * @property {string} file the name for a download
 * @property {string} [download] the URL of the whole body; without it, only a complete body can be downloaded
 * @property {boolean} [tombstones] whether a missing body differs from an empty one
 * @property {{ format?: string }} state keeps the selected view
 * @property {() => void} draw
 */

/** @param {Message} m */
const hasBody = m => m.body !== undefined || m.body_base64 !== undefined;

/**
 * Returns the start of a body for a list.
 * @param {Message} m
 */
export function firstLine(m, tombstones = false) {
  if (m.body_base64) return `(binary data, ${bytes(m.bytes)})`;
  return tombstones && !hasBody(m) ? '(tombstone)' : m.body?.slice(0, 300) || '(empty)';
}

/** @param {string} base64 */
const decode = base64 => Uint8Array.from(atob(base64), c => c.charCodeAt(0));

/** @param {Message} m */
const bytesOf = m => (m.body_base64 ? decode(m.body_base64) : new TextEncoder().encode(m.body ?? ''));

/** @param {Uint8Array} data */
const hexDigits = data => Array.from(data, b => b.toString(16).padStart(2, '0')).join(' ');

/** @param {Uint8Array} data */
function hexDump(data) {
  const rows = [];
  for (let i = 0; i < data.length; i += 16) {
    const row = data.subarray(i, i + 16);
    const text = Array.from(row, b => (b > 31 && b < 127 ? String.fromCharCode(b) : '.')).join('');
    rows.push(`${i.toString(16).padStart(6, '0')}  ${hexDigits(row).padEnd(48)} ${text}`);
  }
  return rows.join('\n');
}

/** @type {Record<string, (m: Message) => string>} */
const formats = { Raw: m => m.body ?? '', Formatted: m => unfolded(m.body ?? ''), Hex: m => hexDump(bytesOf(m)) };

/**
 * Copies a text. Browsers offer navigator.clipboard only with HTTPS or on localhost, so this uses the copy event.
 * @param {string} text
 * @param {string} what
 */
function copy(text, what) {
  const supply = (/** @type {ClipboardEvent} */ event) => {
    event.preventDefault();
    event.clipboardData?.setData('text/plain', text);
  };
  document.addEventListener('copy', supply);
  const copied = document.execCommand('copy');
  document.removeEventListener('copy', supply);
  report(copied ? `Copied ${what}.` : 'The browser does not allow copying. Select the text instead.', !copied);
}

/**
 * @param {Message} m
 * @param {Options} options
 */
function body(m, { file, download, tombstones, state, draw }) {
  if (tombstones && !hasBody(m)) return html`<p>This record is a tombstone: its value is null. In a compacted topic, it deletes its key.</p>`;
  if (!m.bytes) return html`<p>The body is empty.</p>`;
  const offered = m.body === undefined ? ['Hex'] : ['Raw', ...unfolded(m.body) === m.body ? [] : ['Formatted'], 'Hex'];
  const format = offered.find(name => name === state.format) ?? offered[0];
  const text = formats[format](m);
  const url = download ?? (!m.cut && `data:application/octet-stream;base64,${m.body_base64 ?? btoa(Array.from(bytesOf(m), b => String.fromCharCode(b)).join(''))}`);
  return html`<div class="tools">
      <div class="buttons" role="group" aria-label="View of the body">${offered.map(name => html`<button type="button"
        aria-pressed=${name === format} @click=${() => { state.format = name; draw(); }}>${name}</button>`)}</div>
      <div class="buttons"><button type="button" @click=${() => copy(text, m.cut ? 'the part that is shown' : 'the body')}>Copy</button>
        ${url ? html`<a class="button" download=${file} href=${url}>Download</a>` : nothing}</div></div>
    <pre tabindex="0" class=${format === 'Hex' ? 'hex' : ''}>${text}</pre>
    ${m.cut ? html`<p class="quiet">Only the first ${bytes(bytesOf(m).length)} of ${bytes(m.bytes)} are shown.${url ? ' The download has the whole body.' : ''}</p>` : nothing}`;
}

/** @param {any} value a text, null, an object with base64, or a number */
function valueView(value) {
  if (value === null || value === '') return html`<i class="quiet">${value === null ? 'null' : 'empty'}</i>`;
  if (value.base64 !== undefined) return html`<code>${hexDigits(decode(value.base64))}</code> <small>hexadecimal</small>`;
  return html`<code class="exact">${value}</code>`;
}

/**
 * Lists headers or properties, with one row for each value of a repeated one.
 * @param {string} title
 * @param {Record<string, unknown>} [values]
 */
function attributes(title, values = {}) {
  const rows = Object.entries(values).flatMap(([name, all]) => [all ?? null].flat().filter(() => all !== undefined)
    .map(value => html`<dt class="exact">${name}</dt><dd>${valueView(value)}</dd>`));
  return rows.length ? html`<h2>${title}</h2><dl class="pairs">${rows}</dl>` : nothing;
}

/**
 * @param {Message} m
 * @param {Options} options
 */
export function messageView(m, options) {
  const key = m.key_base64 ? { base64: m.key_base64 } : m.key;
  return html`<div class="message">
    ${body(m, options)}
    <h2>Time</h2><p>${new Date(m.at).toJSON() ?? m.at}</p>
    ${key === undefined ? nothing : html`<h2>Key</h2><p>${valueView(key)}</p>`}
    ${attributes('Headers', m.headers)}
    ${attributes('Properties', m.properties)}</div>`;
}
