// @ts-check
// What the lists show whose data only a majority of the nodes has.
import { html } from '../lit/lit-html.js';
import { notice } from '../parts.js';
import { sentence } from '../text.js';

/**
 * Returns a list, or `{ outage }` with the reason why the cluster cannot provide it. If the page already shows the list,
 * it throws the error instead, so that the list stays and is marked as old.
 * @param {Promise<any>} list
 * @param {{ data?: { outage?: string } }} page
 */
export const unlessOutage = (list, page) => list.catch(problem => {
  if (!problem.isOutage || (page.data && !page.data.outage)) throw problem;
  return { outage: problem.message };
});

/**
 * Explains why a list is missing, and leads to the next steps.
 * @param {string} subject such as "MQTT sessions"
 * @param {string} outage from unlessOutage
 */
export const outageNotice = (subject, outage) => notice('bad', html`<p><b>${subject} cannot be listed now.</b> ${sentence(outage)}</p>
  <p>They are replicated, so one node alone cannot tell which of them are current. The list returns when the cluster has recovered.</p>`,
  html`<a class="button" href="#/">View the outage</a>`);
