// @ts-check
// Requests, shows and applies the server's plan for a change. Dialogs use this through dialog.js.
import { html, nothing } from './lit/lit-html.js';
import { call, Refusal } from './api.js';
import { several } from './text.js';

/** @typedef {import('trine-api').OperationChange} Change */
/** @typedef {Pick<import('trine-api').OperationPlan, 'warnings'|'confirmation'> & {changes: Change[]}} Plan */

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path relative to /api/, with its query
 * @property {unknown} [body]
 * @property {(path: string, work: Work) => Promise<any>} [send] applies the request instead of a single call, for long
 *   work. Its path has the confirmation.
 */

/**
 * @typedef {object} Work
 * @property {AbortSignal} signal is aborted when the user cancels
 * @property {(view: unknown) => void} progress shows the progress, and enables the button Cancel
 */

/** @typedef {Plan & {steps: {request: Request, plan: Plan}[]}} Review the plan of all requests of a dialog */

const parallelPlans = 6;
const changeTimeout = 10 * 60_000;
const listedMax = 12;

/**
 * Returns the plan of all requests. None of them may depend on another.
 * @param {Request[]} requests
 * @returns {Promise<Review>}
 */
export async function review(requests) {
  /** @type {Plan[]} */
  const plans = [];
  for (let i = 0; i < requests.length; i += parallelPlans) {
    const batch = requests.slice(i, i + parallelPlans);
    plans.push(...await Promise.all(batch.map(r => call(r.method, 'trine/plan/' + r.path, r.body, undefined, changeTimeout))));
  }
  return {
    changes: plans.flatMap(plan => plan.changes),
    warnings: [...new Set(plans.flatMap(plan => plan.warnings ?? []))],
    steps: requests.map((request, i) => ({ request, plan: plans[i] })),
  };
}

/**
 * Applies the reviewed requests in order, except those whose plan is empty, and returns their responses. After a
 * failure, the Refusal's `done` lists the changes that were made.
 * @param {Review} reviewed
 * @param {Work} work
 */
export async function apply(reviewed, work) {
  const responses = [];
  const done = [];
  for (const { request, plan } of reviewed.steps.filter(step => step.plan.changes.length)) {
    const path = request.path + (plan.confirmation ? `${request.path.includes('?') ? '&' : '?'}confirm=${plan.confirmation}` : '');
    try {
      responses.push(await (request.send?.(path, work) ?? call(request.method, path, request.body, undefined, changeTimeout)));
    } catch (e) {
      if (!(e instanceof Refusal)) throw e;
      const message = e.status === 0 ? `${e.message} The change may have been applied.` : e.message;
      throw new Refusal(e.status, message, [...done, ...e.done]);
    }
    done.push(...plan.changes);
  }
  return responses;
}

/** @param {Change} c */
export const deletesMessages = c => Boolean(c.deleted_messages || c.uncounted);

/** @param {Change} c */
export const destroys = c => c.action === 'delete' || deletesMessages(c) || Boolean(c.skipped_messages || c.deleted_replicas);

/**
 * Returns a sentence for each loss that a change causes.
 * @param {Change} c
 */
function losses(c) {
  return [
    c.deleted_messages && `Deletes ${c.uncounted ? 'at least ' : ''}${several(c.deleted_messages, 'message')}.`,
    !c.deleted_messages && c.uncounted && 'May delete messages.',
    c.skipped_messages && `Skips ${several(c.skipped_messages, 'message')}.`,
    c.deleted_replicas && `Deletes ${several(c.deleted_replicas, 'replica')}.`,
  ].filter(Boolean);
}

/** @param {Change} c */
function changeView(c) {
  const value = (text = '') => (text ? html`<code>${text}</code>` : '(not set)');
  const details = [
    ...(c.fields ?? []).map(f => html`<li>${f.name}: ${c.action === 'create' ? nothing : html`${value(f.from)} → `}${value(f.to)}</li>`),
    ...losses(c).map(text => html`<li class="wrong">${text}</li>`),
    ...(c.widened_access ?? []).map(text => html`<li class="caution">Widens access: ${text}</li>`),
    ...c.survives === undefined ? [] : [html`<li>Will tolerate ${several(c.survives, 'node failure')}.</li>`],
  ];
  return html`<li>${c.text}${details.length ? html`<ul>${details}</ul>` : nothing}</li>`;
}

/**
 * Lists changes. A long list always shows those that destroy something or widen access, and collapses the others.
 * @param {Change[]} changes
 */
export function changesView(changes) {
  const { shown = [], more = [] } = Object.groupBy(changes, (c, i) => (i < listedMax || destroys(c) || c.widened_access ? 'shown' : 'more'));
  return html`<ul>${shown.map(changeView)}</ul>
    ${more.length ? html`<details><summary>${several(more.length, 'more change')}</summary><ul>${more.map(changeView)}</ul></details>` : nothing}`;
}

/** @param {Plan} plan */
export const planView = plan => html`${plan.changes.length ? changesView(plan.changes) : html`<p>Nothing to change.</p>`}
  ${plan.warnings?.map(text => html`<p class="caution"><b>Warning:</b> ${text}</p>`)}`;
