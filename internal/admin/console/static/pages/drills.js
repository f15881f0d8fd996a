// Drills: a test queue like the one in question is kept busy while something breaks, and every message is counted.
import { html, nothing } from '../lit/lit-html.js';
import { part, remove } from '../api.js';
import { ask } from '../dialog.js';
import { spark } from '../chart.js';
import { section, state } from '../parts.js';
import { ago, count, lasting } from '../text.js';

const same = (d, o) => d.protocol === o.protocol && (d.vhost ?? '') === (o.vhost ?? '') && d.name === o.name;

/** How the last drill of a queue or topic ended. */
export function lastDrill(all, o) {
  const d = all.filter(d => d.state === 'done' && same(d, o)).sort((a, b) => b.ended - a.ended)[0];
  if (!d) return html`<small>never</small>`;
  return html`${d.kept ? state('ok', 'passed') : state('bad', 'failed')} <small>${lasting(d.gap_ms)}, ${ago(d.ended)} ago</small>`;
}

export const startDrill = o => ask({
  title: `Run a failure drill for ${o.name}`, action: 'Start drill',
  text: html`<p>The drill creates a test queue of the same type on the same nodes. It publishes 100 messages per second for 30 seconds, and interrupts the leader during that time. It does not publish to or consume from ${o.name}.</p>`,
  fields: [{ name: 'fault', label: 'Scenario', value: 'handover', options: [['handover', 'Leadership transfer (safe)'], ['death', 'Node failure (you stop the node)']],
    help: v => (v.fault === 'death' ? 'The console shows which node to stop and how, then waits until you stop it.' : 'Transfers leadership of the test queue to another node, as a planned restart does.') }],
  requests: v => ({ method: 'POST', path: 'trine/v1/drills', body: { protocol: o.protocol, vhost: o.vhost || undefined, name: o.name, fault: v.fault } }),
  done: 'Started the drill.',
});

const freshFor = 10 * 60_000; // how long the result of the last drill stands above the list

/** The drill that runs, or the one that ended just now. */
export function drills(all, page) {
  const now = all.filter(d => d.state === 'running' || (d.ended > Date.now() - freshFor && !page.state['hide ' + d.id]));
  return now.slice(0, 1).map(d => section(`Failure drill for ${d.name}`, html`<div class="inside drill">
    <p>${verdict(d)}<b>${count(d.acknowledged)}</b> acknowledged, <b>${count(d.lost)}</b> lost, <b>${count(d.twice)}</b> duplicated, longest pause <b>${lasting(d.gap_ms)}</b>
      ${spark('Longest pause', d.samples, lasting)}</p>
    ${d.next ? html`<p role="status">${state('warn', 'Action required:')} ${d.next}</p>` : nothing}
    ${d.why ? html`<p>${d.why}</p>` : nothing}</div>`, buttons(d, page)));
}

function verdict(d) {
  if (d.state === 'running') return state('idle', 'running');
  if (d.state === 'failed') return state('warn', 'not completed');
  return d.kept ? state('ok', 'passed') : state('bad', 'failed');
}

function buttons(d, page) {
  const end = said => () => page.act(() => remove(`trine/v1/drills/${part(d.id)}`), said);
  if (d.state === 'running') return html`<button type="button" @click=${end('Stopped the drill.')}>Stop</button>`;
  return html`${d.stream ? html`<button type="button" @click=${end('Deleted the test queue.')}>Delete test queue</button>` : nothing}
    <button type="button" @click=${() => { page.state['hide ' + d.id] = true; page.draw(); }}>Close</button>`;
}
