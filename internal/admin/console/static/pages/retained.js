// Retained MQTT messages.
import { html, nothing } from '../lit/lit-html.js';
import { get as call } from '../api.js';
import { ask } from '../dialog.js';
import { filter, notice, nothingYet } from '../parts.js';
import { ask as query } from '../route.js';
import { table } from '../table.js';
import { bytes, moment, sentence, several } from '../text.js';
import { clientTabs } from './clients.js';
import { firstLine, messageView } from './message.js';
import { hostNames } from './names.js';
import { outageNotice, unlessOutage } from './unavailable.js';

export const title = 'Retained MQTT messages';

export async function load(get, { query: q }, page) {
  const hosts = await hostNames();
  const vhost = q.vhost ?? (hosts.includes('/') ? '/' : hosts[0]);
  // The filter and the virtual host must stay editable if they are invalid or not permitted.
  const list = await unlessOutage(get('trine/v1/mqtt/retained' + query({ vhost, filter: q.filter })), page).catch(problem => {
    if (![400, 403].includes(problem.status)) throw problem;
    return { problem };
  });
  return { hosts, vhost, ...list };
}

/** @typedef {Record<string, any>} Message an item of GET /mqtt/retained */

/** @param {Message} m */
const path = m => 'trine/v1/mqtt/retained/message' + query({ vhost: m.vhost, topic: m.topic });

/**
 * @param {object} page
 * @param {Message} m
 */
const actions = (page, m) => html`<div class="buttons">
  <button type="button" aria-label=${`View message of ${m.topic}`} @click=${() => page.act(() => showMessage(m))}>View</button>
  <button type="button" aria-label=${`Delete message of ${m.topic}`} @click=${() => deleteMessage(m)}>Delete</button></div>`;

const messageTable = (page, rows) => table(page, {
  caption: 'Retained messages, the oldest first', rows, key: m => m.topic,
  empty: nothingYet(page, 'filter', html`<p>No retained messages.</p>`),
  columns: [
    { name: 'Topic', cell: m => m.topic },
    { name: 'Message', grow: true, wide: true, cell: m => firstLine(m) },
    { name: 'QoS', number: true, wide: true, cell: m => m.qos },
    { name: 'Size', number: true, wide: true, cell: m => bytes(m.bytes) },
    { name: 'Time', number: true, wide: true, cell: m => moment(m.at) },
    { name: '', number: true, cell: m => actions(page, m) },
  ],
});

export const view = (data, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1></div>
  ${clientTabs(page)}
  ${data.outage ? outageNotice('Retained messages', data.outage) : listView(data, page)}`;

const listView = ({ hosts, vhost, items, more, problem }, page) => html`
  <div class="tools">${filter(page, 'filter', 'Topic filter, such as sensors/#')}
    ${hosts.length > 1 ? html`<label>Virtual host <select @change=${e => page.ask({ vhost: e.target.value })}>${
      hosts.map(name => html`<option value=${name} .selected=${name === vhost}>${name}</option>`)}</select></label>` : nothing}</div>
  ${problem ? notice('warn', html`<p>${sentence(problem.message.replace(/\.$/, ''))}</p>`) : messageTable(page, items)}
  ${more ? html`<p class="quiet">${several(more, 'more message is', 'more messages are')} not shown. Use a narrower topic filter.</p>` : nothing}`;

/** @param {Message} listed */
async function showMessage(listed) {
  const m = await call(path(listed));
  const properties = { QoS: m.qos, 'Content type': m.content_type, Expires: m.expires_at && moment(m.expires_at) };
  const state = {};
  return ask({ title: `Retained message of ${m.topic}`, wide: true,
    preview: (values, draw) => messageView({ ...m, properties }, { file: m.topic, state, draw }) });
}

/** @param {Message} m */
function deleteMessage(m) {
  return ask({
    title: `Delete retained message of ${m.topic}`, action: 'Delete message', danger: true,
    text: html`<p>New subscribers will no longer receive it. Current subscribers are not notified.</p>`,
    requests: () => ({ method: 'DELETE', path: path(m) }), done: `Deleted the retained message of "${m.topic}".`,
  });
}
