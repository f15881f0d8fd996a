// @ts-check
// The next steps in an outage. The server chooses them, so they are those of trine status.
import { html, nothing } from '../lit/lit-html.js';
import { part } from '../api.js';
import { ask } from '../dialog.js';
import { section } from '../parts.js';
import { to } from '../route.js';
import { count, outages, sentence } from '../text.js';
import { commandLine } from './aclforms.js';

/** @import { AdminOverview, HealthWaiting } from 'trine-api' */

/** @param {AdminOverview | undefined} overview */
export function nextSteps(overview, page) {
  if (!overview?.next?.length && !overview?.waiting?.length) return nothing;
  const down = (overview.nodes ?? []).filter(n => outages[n.state] && n.node !== overview.node && page.route.page === '');
  return section('Next steps', html`<div class="inside stack">
    <ul class="lines">${overview.next?.map(step => html`<li>${sentence(step)}</li>`)}</ul>
    ${overview.waiting?.map(w => waiting(w, page))}
    ${(overview.waiting_count ?? 0) > 1 ? html`<p><code>trine status --at-risk</code> lists all ${count(overview.waiting_count)} that are waiting.</p>` : nothing}
    </div>`, html`${down.map(n => html`<a class="button" href=${to('nodes', n.node)}>Manage node ${n.node}</a>`)}`);
}

/**
 * Describes a queue or partition that waits for a node that is down, and how to continue without that node.
 * @param {HealthWaiting} w
 */
const waiting = (w, page) => html`<div class="remedy">
  <p>The ${w.label} is waiting for ${w.waits_for?.map(n => `node ${n}`).join(' and ')}, which may have acknowledged messages.
    ${w.node ? `If a restart is not possible, elect the replica on node ${w.node} to continue without those messages.`
      : 'The running replicas have not all reported their logs yet.'}</p>
  ${commandLine(w.command)}
  ${w.node && page.may('administrator') ? html`<button type="button" @click=${() => elect(w)}>Elect the replica on node ${w.node}…</button>` : nothing}</div>`;

/** @param {HealthWaiting} w */
const elect = w => ask({
  title: `Elect a leader for the ${w.label}`, action: 'Elect leader', danger: true, type: `node ${w.node}`,
  text: 'Messages that only the unavailable nodes have will be lost, even if those nodes return.',
  requests: () => ({ method: 'POST', path: 'trine/v1/elect?name=' + part(w.stream), body: { node: w.node } }),
});
