// The messages of a queue or topic: looking takes nothing away.
import { html, nothing } from '../lit/lit-html.js';
import { post } from '../api.js';
import { ask, report } from '../dialog.js';
import { notice, pairs, state } from '../parts.js';
import { ask as query } from '../route.js';
import { bytes, count, moment, unfolded } from '../text.js';
import { lines } from './publish.js';

const most = 50;

export const loadMessages = (get, id, { from = 'first', partition }) =>
  get('trine/v1/messages' + query({ ...id, partition, from, max: most }));

const states = { waiting: ['idle', 'ready'], unacked: ['warn', 'unacked'], settled: ['ok', 'settled'] };

export function browse(list, o, page) {
  const { from = 'first', partition = '' } = page.route.query;
  const go = q => page.ask(q);
  const time = e => e.target.value && go({ from: new Date(e.target.value).toISOString() });
  const start = ['first', 'last'].includes(from) ? from : 'other';
  return html`
    <div class="tools">
      <div class="buttons" role="group" aria-label="Start position">
        <button type="button" aria-pressed=${start === 'first'} @click=${() => go({ from: undefined })}>Oldest</button>
        <button type="button" aria-pressed=${start === 'last'} @click=${() => go({ from: 'last' })}>Newest</button></div>
      ${o.kind === 'queue' ? nothing : html`<label>Since <input type="datetime-local" @change=${time}></label>`}
      ${o.partition_list?.length > 1 ? html`<label>Partition <select @change=${e => go({ partition: e.target.value || undefined, from: undefined })}>
        <option value="" ?selected=${partition === ''}>All</option>${o.partition_list.map(p =>
          html`<option value=${p.partition} ?selected=${String(p.partition) === partition}>${p.partition}</option>`)}</select></label>` : nothing}
      <span class="quiet">Browsing does not consume messages.</span>
      <div class="buttons"><button type="button" ?disabled=${!list.next || !list.items.length}
        @click=${() => go({ from: list.next })}>Next ${most}</button></div></div>
    ${list.open_transactions?.map(t => notice('warn',
      `Partition ${t.partition} has an open transaction. Offsets ${count(t.offset)} to ${count(t.end - 1)} are not shown until it ends.`))}
    ${list.missing?.map(p => notice('warn', `Partition ${p} is unavailable. Its messages are not shown.`))}
    ${list.items.length ? html`<div class="scroll"><table class="messages"><caption>Messages</caption>
      <thead><tr><th scope="col" class="number">Offset</th><th scope="col" class="wide">Time</th><th scope="col" class="wide">Key</th><th scope="col" class="grow">Body</th>
        <th scope="col" class="number wide">Size</th>${o.kind === 'queue' ? html`<th scope="col">State</th>` : nothing}</tr></thead>
      <tbody>${list.items.map(m => row(m, o, page))}</tbody></table></div>`
      : html`<div class="empty"><p>${start === 'first' ? 'No messages.' : 'No messages after this position.'}</p></div>`}`;
}

function row(m, o, page) {
  const id = `${m.partition}/${m.offset}`;
  const open = page.state.open === id;
  const toggle = () => { page.state.open = open ? undefined : id; page.draw(); };
  return html`<tr>
    <td class="number">${m.partition && o.kind === 'topic' ? html`<small>${m.partition} / </small>` : nothing}${count(m.offset)}</td>
    <td class="wide">${moment(m.at)}</td><td class="wide">${m.key ?? m.key_base64}</td>
    <td class="grow"><button type="button" class="plain body" aria-expanded=${open} @click=${toggle}>${firstLine(m)}</button></td>
    <td class="number wide">${bytes(m.bytes)}</td>${o.kind === 'queue' ? html`<td>${m.state ? state(...states[m.state]) : nothing}</td>` : nothing}</tr>
    ${open ? html`<tr class="opened"><td colspan="6">${whole(m)}</td></tr>` : nothing}`;
}

const firstLine = m => (m.body === undefined ? (m.body_base64 ? `(binary data, ${bytes(m.bytes)})` : '(empty)') : m.body.slice(0, 300) || '(empty)');

const filled = o => o && Object.keys(o).length;

const whole = m => html`<div class="message">
  ${m.body !== undefined ? html`<pre tabindex="0">${unfolded(m.body)}</pre>` : m.body_base64 ? html`<pre tabindex="0">${hex(m.body_base64)}</pre>` : nothing}
  ${m.cut ? html`<p class="quiet">The body is truncated. Its full size is ${bytes(m.bytes)}.</p>` : nothing}
  ${m.key ? html`<h2>Key</h2><pre>${m.key}</pre>` : nothing}
  ${filled(m.headers) ? html`<h2>Headers</h2>${pairs(m.headers)}` : nothing}
  ${filled(m.properties) ? html`<h2>Properties</h2>${pairs(m.properties)}` : nothing}</div>`;

/** Bytes as hexadecimal beside what of them is text. */
function hex(base64) {
  const all = Uint8Array.from(atob(base64), c => c.charCodeAt(0)).subarray(0, 4096);
  const rows = [];
  for (let i = 0; i < all.length; i += 16) {
    const b = [...all.subarray(i, i + 16)];
    rows.push(`${i.toString(16).padStart(6, '0')}  ${b.map(x => x.toString(16).padStart(2, '0')).join(' ').padEnd(48)} ${
      b.map(x => (x > 31 && x < 127 ? String.fromCharCode(x) : '.')).join('')}`);
  }
  return rows.join('\n');
}

/** Publishes one message to a queue or topic. */
export const publish = (page, o) => ask({
  title: `Publish to ${o.name}`, action: 'Publish', wide: true,
  fields: [o.kind === 'topic' && { name: 'key', label: 'Key' }, { name: 'body', label: 'Body', rows: 8 },
    { name: 'headers', label: 'Headers', rows: 2, placeholder: 'region: eu', help: 'One header per line.' }].filter(Boolean),
  run: async v => {
    const at = await post('trine/v1/messages', { protocol: o.protocol, vhost: o.vhost, name: o.name, key: v.key || undefined, headers: lines(v.headers), body: v.body });
    report(`Published the message at offset ${count(at.offset)}${o.partitions > 1 ? ` in partition ${at.partition}` : ''}.`);
  },
}).then(done => done !== undefined && page.refresh());
