// The charts of a page: which ones each subject has, their time range, and loading their samples.
import { html, nothing } from './lit/lit-html.js';
import { get } from './api.js';
import { chart, units } from './chart.js';
import { section } from './parts.js';
import { ask as query } from './route.js';

const ranges = { '10m': '10 min', '1h': '1 h', '6h': '6 h', '24h': '24 h' };

const rates = { name: 'Message rates', unit: units.rate, lines: { in: 'in', out: 'out' } };
const messages = (name, field) => ({ name, unit: units.count, lines: { [field]: 'messages' } });

/** The charts of each kind of subject. */
const layouts = {
  cluster: [rates, messages('Ready messages in queues', 'waiting')],
  queue: [rates, messages('Ready messages', 'waiting')],
  object: [rates, messages('Stored messages', 'waiting')],
  group: [messages('Consumer lag', 'lag')],
  exchange: [rates],
  node: [
    { name: 'Memory', unit: units.bytes, lines: { memory: 'used' } },
    { name: 'Disk space', unit: units.bytes, lines: { disk_free: 'free' } },
  ],
};

/**
 * Draws the charts of a subject. Their samples are loaded in the background whenever the page is refreshed.
 * @param {'cluster'|'object'|'group'|'exchange'|'node'} of
 * @param {{protocol?: string, vhost?: string, name?: string, kind?: string, node?: number}} [subject]
 */
export function charts(page, of, { protocol, vhost, name, kind, node } = {}) {
  const range = Object.hasOwn(ranges, page.route.query.range) ? page.route.query.range : '10m';
  const { history, problem } = load(page, 'trine/v1/history' + query({ of, protocol, vhost, name, node, range }));
  const buttons = Object.entries(ranges).map(([value, label]) => html`
    <button type="button" aria-pressed=${value === range}
      @click=${() => page.ask({ range: value }, true)}>${label}</button>`);
  return section('History', html`
    <div class="charts">${layouts[kind === 'queue' ? kind : of].map(layout => chart(page, layout, history, problem))}</div>
    ${history && problem ? html`<p class="quiet">The charts could not be refreshed: ${problem}</p>` : nothing}
    ${history?.missing ? html`<p class="quiet">${missingNote(history.missing)}</p>` : nothing}`,
  html`<div class="buttons" role="group" aria-label="Time range">${buttons}</div>`);
}

/** @param {number[]} nodes */
function missingNote(nodes) {
  const subject = nodes.length > 1 ? `Nodes ${nodes.join(', ')}` : `Node ${nodes[0]}`;
  return `${subject} did not report any history, so the charts may be incomplete.`;
}

/**
 * Returns what has been loaded from a path, and starts a request if the page is newer than that.
 * @returns {{history?: import('./chart.js').History, problem?: string}}
 */
function load(page, path) {
  if (page.state.charts?.path !== path) page.state.charts = { path };
  const state = page.state.charts;
  if (!state.loading && state.pageAt !== page.at) {
    Object.assign(state, { loading: true, pageAt: page.at });
    get(path).then(history => ({ history, problem: undefined }), error => ({ problem: error.message })).then(result => {
      Object.assign(state, result, { loading: false });
      page.draw();
    });
  }
  return state;
}
