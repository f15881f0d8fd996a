// @ts-check
// The dialog that returns dead letters to their original queues.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { several } from '../text.js';
import { moveInBatches } from './move.js';

/** @import { MonitorObject } from 'trine-api' */
/** @import { Outcome } from './move.js' */

/** @param {Outcome} outcome */
const summary = outcome => `Returned ${several(outcome.moved, 'message')}.`;

/** @param {MonitorObject} queue */
export function returnDeadLetters({ vhost, name }) {
  const body = { vhost, from: name, to_origin: true };
  return ask({
    title: `Return the dead letters in ${name}`, action: 'Return dead letters',
    text: 'Each message goes to the end of the queue in which it was first dead-lettered. Messages that cannot be returned stay here.',
    requests: () => ({ method: 'POST', path: 'trine/v1/move-messages', body, send: (path, work) => moveInBatches(path, body, work) }),
    done: ([outcome]) => summary(outcome),
    result: (/** @type {Outcome[]} */ [outcome]) => Boolean(outcome.left || outcome.skipped?.length) && html`<p>${summary(outcome)}</p>
      ${outcome.skipped?.map(s => html`<p>Skipped ${several(s.count, 'message')}: ${s.reason}.</p>`)}
      ${outcome.left ? html`<p>"${name}" has ${several(outcome.left, 'more ready message')}.</p>` : nothing}`,
  });
}
