// Drills: a test queue like the one in question is kept busy while something breaks, and every message is counted.
import { html, nothing } from '../lit/lit-html.js';
import { part, post, remove } from '../api.js';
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

export const startDrill = (page, o) => ask({
  title: `Drill ${o.name}`, action: 'Start the drill',
  text: html`<p>A test queue of the same kind on the same nodes takes 100 messages a second for 30 s, while something happens to its leader. ${o.name} itself is not touched.</p>`,
  fields: [{ name: 'fault', label: 'What happens', value: 'handover', options: [['handover', 'Another node leads it: harmless'], ['death', 'A node dies: you stop it']],
    help: v => (v.fault === 'death' ? 'The page says which node to stop and how, and waits for it.' : 'What a planned restart does.') }],
  run: v => post('trine/v1/drills', { protocol: o.protocol, vhost: o.vhost, name: o.name, fault: v.fault }),
}).then(done => done !== undefined && page.refresh());

const freshFor = 10 * 60_000; // how long the result of the last drill stands above the list

/** The drill that runs, or the one that ended just now. */
export function drills(all, page) {
  const now = all.filter(d => d.state === 'running' || (d.ended > Date.now() - freshFor && !page.state['hide ' + d.id]));
  return now.slice(0, 1).map(d => section(`Drill of ${d.name}`, html`<div class="inside drill">
    <p>${verdict(d)}<b>${count(d.acknowledged)}</b> acknowledged, <b>${count(d.lost)}</b> lost, <b>${count(d.twice)}</b> stored twice, longest wait <b>${lasting(d.gap_ms)}</b>
      ${spark('Longest wait', d.samples, lasting)}</p>
    ${d.next ? html`<p role="status">${state('warn', 'Your turn:')} ${d.next}</p>` : nothing}
    ${d.why ? html`<p>${d.why}</p>` : nothing}</div>`, buttons(d, page)));
}

function verdict(d) {
  if (d.state === 'running') return state('idle', 'running');
  if (d.state === 'failed') return state('warn', 'did not take place');
  return d.kept ? state('ok', 'passed') : state('bad', 'failed');
}

function buttons(d, page) {
  const end = said => () => page.act(() => remove(`trine/v1/drills/${part(d.id)}`), said);
  if (d.state === 'running') return html`<button type="button" @click=${end('The drill is stopped.')}>Stop</button>`;
  return html`${d.stream ? html`<button type="button" @click=${end('The test queue is deleted.')}>Delete the test queue</button>` : nothing}
    <button type="button" @click=${() => { page.state['hide ' + d.id] = true; page.draw(); }}>Close</button>`;
}
