// What can be done with a queue or topic, each with what it would mean.
import { html, nothing } from '../lit/lit-html.js';
import { get, maybe, part, patch, post, remove } from '../api.js';
import { ask, report } from '../dialog.js';
import { descriptions } from '../protocols.js';
import { to } from '../route.js';
import { several } from '../text.js';

const done = (page, then) => then.then(answer => answer !== undefined && page.refresh());

/** The streams below an object: one for a queue, one for each partition of a topic. */
const streamsOf = o => (o.partition_list?.length ? o.partition_list.map(p => p.stream) : [o.stream]).filter(Boolean);

/** Changes the mode and the copies while clients go on. */
export async function changeReplication(page, o) {
  const [now] = await get('trine/v1/streams?name=' + part(streamsOf(o)[0]));
  const known = (descriptions[o.protocol]?.modes ?? []).map(m => [m.mode, m.title, m.help]);
  const options = [...(known.some(([mode]) => mode === now.mode) ? [] : [[now.mode, now.mode, '']]), ...known,
    ['default', 'As configured', "Follow its own settings, its policies and the cluster's default number of replicas."]];
  const copies = v => (v.mode === 'single' ? 1 : Number(v.copies));
  const survives = v => {
    const n = copies(v);
    if (v.mode === 'majority') return Math.ceil(n / 2) - 1;
    if (v.mode === 'insync') return n - Number(v.minimum);
    return ['mirror', 'majority'].includes(v.mode) ? n - 1 : 0;
  };
  await done(page, ask({
    title: `Change the replication of ${o.name}`, action: 'Change replication',
    fields: [
      { name: 'mode', label: 'Mode', value: now.mode, options: options.map(([mode, name]) => [mode, name]), help: v => options.find(([m]) => m === v.mode)[2] },
      { name: 'copies', label: 'Replicas', type: 'number', min: 1, max: 7, required: true, value: Math.max(now.copies, 3), when: v => !['single', 'default'].includes(v.mode) },
      { name: 'minimum', label: 'Minimum in-sync replicas', type: 'number', min: 1, value: now.min_in_sync || 2, when: v => ['insync', 'pair'].includes(v.mode) },
    ],
    preview: v => html`${v.mode === 'default' ? html`<p>Replicas: ${now.copies} now. The configuration may add or remove some.</p>`
      : html`<p>Replicas: ${now.copies} now, <b>${copies(v)}</b> after the change. It will ${survives(v) > 0
        ? `tolerate ${several(survives(v), 'node failure')}` : 'not tolerate a node failure'}.${
        copies(v) < now.copies ? html` <span class="wrong">This deletes ${several(now.copies - copies(v), 'replica')}.</span>` : nothing}</p>`}
      ${o.kind === 'queue' ? html`<p>Only the replication changes. Clients keep declaring the queue with the same type, and its features stay the same.</p>` : nothing}
      <p class="quiet">Clients stay connected. Publishing and delivery pause for a few milliseconds.</p>`,
    run: async v => {
      const change = v.mode === 'default' ? { mode: v.mode }
        : { mode: v.mode, copies: copies(v), ...(['insync', 'pair'].includes(v.mode) ? { min_in_sync: Number(v.minimum) } : {}) };
      for (const stream of streamsOf(o)) await patch('trine/v1/streams?name=' + part(stream), change);
      report(`Updated "${o.name}".`);
    },
  }));
}

/** Chooses the nodes that have the copies; the first leads. */
export async function moveCopies(page, o) {
  const nodes = (await get('trine/v1/nodes')).filter(n => n.state === 'alive' && !n.witness);
  const here = (o.partition_list?.[0]?.copies ?? o.copies ?? []).map(c => c.node);
  const chosen = v => nodes.filter(n => v[n.node]).map(n => n.node).sort((a, b) => (b === Number(v.first)) - (a === Number(v.first)));
  const first = (o.copies ?? o.partition_list?.[0]?.copies ?? []).find(c => c.leads)?.node;
  await done(page, ask({
    title: `Move the replicas of ${o.name}`, action: 'Move replicas',
    fields: [...nodes.map(n => ({ name: String(n.node), type: 'checkbox', label: `Node ${n.node}${n.rack ? `, ${n.rack}` : ''}`, value: here.includes(n.node) })),
      { name: 'first', label: 'Preferred leader', value: first, options: nodes.map(n => [n.node, `Node ${n.node}`]) }],
    preview: v => {
      const n = chosen(v).length;
      return html`<p>Replicas: ${here.length} now, <b>${n}</b> after the move.${
        n < here.length ? html` <span class="wrong">Fewer replicas reduce fault tolerance.</span>` : nothing}</p>`;
    },
    run: async v => {
      if (!chosen(v).length) throw new Error('Select at least one node.');
      for (const stream of streamsOf(o)) await post('trine/v1/move?name=' + part(stream), { nodes: chosen(v) });
      report('Started moving the replicas.');
    },
  }));
}

const idOf = o => ({ protocol: o.protocol, vhost: o.vhost, name: o.name });

export const moveMessages = (page, o) => done(page, ask({
  title: `Move messages from ${o.name}`, action: 'Move messages',
  text: html`<p>${o.waiting === undefined ? 'All ready messages' : several(o.waiting, 'ready message')} will be moved to another queue, in order. Unacknowledged messages are not moved.</p>`,
  fields: [{ name: 'to', label: 'Destination queue', required: true }],
  run: async v => {
    const answer = await post('trine/v1/move-messages', { from: idOf(o), to: { ...idOf(o), name: v.to } });
    report(`Moved ${several(answer.moved ?? answer.count, 'message')} to "${v.to}".`);
  },
}));

const sureFrom = 1000; // from so many messages on, the name must be typed

/**
 * Returns how many messages a purge would delete.
 * @param {{kind: string, waiting?: number, delayed?: number, dead_letters?: number, stored?: number}} o a queue or topic
 * @returns {number|undefined} undefined if the number is unknown
 */
export function deletable(o) {
  if (o.kind !== 'queue') return o.stored;
  return o.waiting === undefined ? undefined : o.waiting + (o.delayed ?? 0) + (o.dead_letters ?? 0);
}

/** What a purge deletes: "3 ready messages". */
export function messagesOf(o) {
  const n = deletable(o);
  return n === undefined ? 'all messages' : several(n, o.kind === 'queue' && !o.delayed && !o.dead_letters ? 'ready message' : 'message');
}

export function purge(page, o) {
  const n = deletable(o);
  return done(page, ask({
    title: `Purge ${o.name}`, action: `Delete ${messagesOf(o)}`, danger: true,
    type: n === undefined || n > sureFrom ? o.name : undefined,
    text: o.kind === 'queue' ? 'The messages will be deleted permanently, without dead-lettering. The queue and its unacknowledged messages are kept.'
      : 'The messages will be deleted permanently for all consumer groups. The topic is kept.',
    run: async () => {
      const answer = await post('trine/v1/purge', idOf(o));
      const gone = answer?.deleted ?? answer?.count ?? answer?.purged;
      report(gone === undefined ? 'Deleted the messages.' : `Deleted ${several(gone, 'message')}.`);
    },
  }));
}

export async function deleteQueue(page, o) {
  const bindings = await maybe(get(`queues/${part(o.vhost)}/${part(o.name)}/bindings`));
  const n = deletable(o) ?? o.stored;
  const bound = (bindings ?? []).filter(b => b.source).length;
  const gone = await ask({
    title: `Delete ${o.kind} ${o.name}`, action: `Delete ${o.kind}`, danger: true, type: n === undefined || n > sureFrom ? o.name : undefined,
    text: html`<p>This also deletes ${n === undefined ? 'all of its messages' : several(n, 'message')}${
      bound ? html` and ${several(bound, 'binding')}` : nothing}. ${o.consumers ? html`${several(o.consumers, 'consumer')} will be canceled.` : nothing}</p>`,
    run: () => remove(`queues/${part(o.vhost)}/${part(o.name)}`),
  });
  if (gone !== undefined) location.hash = to('queues');
}
