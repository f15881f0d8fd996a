// @ts-check
// The dialog that moves the messages of a queue to another one.
import { html, nothing } from '../lit/lit-html.js';
import { post, Refusal } from '../api.js';
import { ask } from '../dialog.js';
import { count, several } from '../text.js';
import { queueNames } from './names.js';

/** @import { MonitorMovedMessages } from 'trine-api' */
/** @import { Work } from '../plan.js' */
/** @typedef {MonitorMovedMessages & { stopped?: 'canceled'|'stalled' }} Outcome */

const batchTime = 500; // milliseconds per request, which is also how long canceling takes

/**
 * Repeats a request that moves messages until it has moved those that were ready at first, so it ends even if the source
 * keeps receiving messages. Canceling lets the current request finish, because interrupting it could duplicate messages.
 * @param {string} path
 * @param {object} body
 * @param {Work} work
 * @returns {Promise<Outcome>}
 */
export async function moveInBatches(path, body, { signal, progress }) {
  let moved = 0;
  let total;
  let limit = ''; // keeps later requests from moving new messages, which may be the moved ones, dead-lettered again
  progress(html`<div class="progress"><progress aria-label="Progress"></progress><span>Moving messages…</span></div>`);
  for (;;) {
    /** @type {MonitorMovedMessages} */
    const batch = await post(path + limit, { ...body, time_limit_ms: batchTime }).catch(e => {
      if (!moved || !(e instanceof Refusal)) throw e;
      throw new Refusal(e.status, e.message, [{ action: 'run', kind: 'queue', text: `Move ${several(moved, 'message')}` }, ...e.done]);
    });
    moved += batch.moved;
    total ??= batch.moved + batch.left;
    if (!batch.left || moved >= total) return { ...batch, moved };
    if (signal.aborted || !batch.moved) return { ...batch, moved, stopped: signal.aborted ? 'canceled' : 'stalled' };
    const remaining = (batch.skipped ?? []).reduce((sum, skipped) => sum + skipped.count, batch.left);
    limit = `${path.includes('?') ? '&' : '?'}max_messages=${remaining}`;
    progress(html`<div class="progress"><progress aria-label="Progress" max=${total} value=${moved}></progress>
      <span>Moved ${count(moved)} of ${several(total, 'message')}</span></div>`);
  }
}

const reasons = { canceled: 'You canceled the move.', stalled: 'The source delivers no more messages, or the destination is full.' };

/**
 * @param {{ vhost?: string, name: string }} queue
 */
export function moveMessages({ vhost = '/', name }) {
  const summary = (/** @type {Outcome} */ outcome, /** @type {string} */ to) => `Moved ${several(outcome.moved, 'message')} to "${to}".`;
  return ask({
    title: `Move messages from ${name}`, action: 'Move messages',
    text: 'The ready messages will be moved to another queue, in order. Unacknowledged messages are not moved.',
    fields: [{ name: 'to', label: 'Destination queue', required: true, suggest: values => queueNames(vhost, values.to) }],
    requests(values) {
      const body = { vhost, from: name, to: values.to };
      return { method: 'POST', path: 'trine/v1/move-messages', body, send: (path, work) => moveInBatches(path, body, work) };
    },
    done: ([outcome], values) => summary(outcome, values.to),
    result: (/** @type {Outcome[]} */ [outcome], values) => outcome.left > 0 && html`<p>${summary(outcome, values.to)}</p>
      <p>${outcome.stopped ? reasons[outcome.stopped] : nothing} "${name}" still has ${several(outcome.left, 'ready message')}.</p>`,
  });
}
