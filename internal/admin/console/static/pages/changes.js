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
export async function changeKind(page, o) {
  const [now] = await get('trine/v1/streams?name=' + part(streamsOf(o)[0]));
  const known = (descriptions[o.protocol]?.modes ?? []).map(m => [m.mode, m.title, m.help]);
  const options = known.some(([mode]) => mode === now.mode) ? known : [[now.mode, now.mode, ''], ...known];
  const copies = v => (v.mode === 'single' ? 1 : Number(v.copies));
  const survives = v => {
    const n = copies(v);
    if (v.mode === 'majority') return Math.ceil(n / 2) - 1;
    if (v.mode === 'insync') return n - Number(v.minimum);
    return ['mirror', 'majority'].includes(v.mode) ? n - 1 : 0;
  };
  await done(page, ask({
    title: `Change ${o.name}`, action: 'Change it now',
    fields: [
      { name: 'mode', label: 'Type', value: now.mode, options: options.map(([mode, name]) => [mode, name]), help: v => options.find(([m]) => m === v.mode)[2] },
      { name: 'copies', label: 'Copies', type: 'number', min: 1, max: 7, required: true, value: Math.max(now.copies, 3), when: v => v.mode !== 'single' },
      { name: 'minimum', label: 'Minimum in-sync copies', type: 'number', min: 1, value: now.min_in_sync || 2, when: v => ['insync', 'pair'].includes(v.mode) },
    ],
    preview: v => html`<p>${several(now.copies, 'copy', 'copies')} now, <b>${several(copies(v), 'copy', 'copies')}</b> then: ${survives(v) > 0
      ? `it survives the loss of ${several(survives(v), 'node')}` : 'it does not survive the loss of a node'}.</p>
      <p class="quiet">Clients stay connected; they wait for some milliseconds.</p>`,
    run: async v => {
      const change = { mode: v.mode, copies: copies(v), ...(['insync', 'pair'].includes(v.mode) ? { min_in_sync: Number(v.minimum) } : {}) };
      for (const stream of streamsOf(o)) await patch('trine/v1/streams?name=' + part(stream), change);
      report(`${o.name} is changed.`);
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
    title: `Move the copies of ${o.name}`, action: 'Move',
    fields: [...nodes.map(n => ({ name: String(n.node), type: 'checkbox', label: `Node ${n.node}${n.rack ? `, ${n.rack}` : ''}`, value: here.includes(n.node) })),
      { name: 'first', label: 'Leads, if it can', value: first, options: nodes.map(n => [n.node, `node ${n.node}`]) }],
    preview: v => {
      const n = chosen(v).length;
      return html`<p>${several(here.length, 'copy', 'copies')} now, <b>${several(n, 'copy', 'copies')}</b> then.${
        n < here.length ? html` <span class="wrong">That is fewer than now: it survives less.</span>` : nothing}</p>`;
    },
    run: async v => {
      if (!chosen(v).length) throw new Error('Choose a node.');
      for (const stream of streamsOf(o)) await post('trine/v1/move?name=' + part(stream), { nodes: chosen(v) });
      report('The copies are on their way.');
    },
  }));
}

const idOf = o => ({ protocol: o.protocol, vhost: o.vhost, name: o.name });

export const moveMessages = (page, o) => done(page, ask({
  title: `Move the messages of ${o.name}`, action: 'Move them',
  text: html`<p>${o.waiting === undefined ? 'All waiting messages' : several(o.waiting, 'waiting message')} go to another queue, in their order. What consumers hold stays with them.</p>`,
  fields: [{ name: 'to', label: 'To the queue', required: true }],
  run: async v => {
    const answer = await post('trine/v1/move-messages', { from: idOf(o), to: { ...idOf(o), name: v.to } });
    report(`${several(answer.moved ?? answer.count, 'message is', 'messages are')} in ${v.to}.`);
  },
}));

const sureFrom = 1000; // from so many messages on, the name must be typed

/** What a purge deletes: "3 waiting messages". */
export function messagesOf(o) {
  const n = o.kind === 'queue' ? o.waiting : o.stored;
  return n === undefined ? 'all messages' : several(n, o.kind === 'queue' ? 'waiting message' : 'message');
}

export function purge(page, o) {
  const n = o.kind === 'queue' ? o.waiting : o.stored;
  return done(page, ask({
    title: `Delete the messages of ${o.name}`, action: `Delete ${messagesOf(o)}`, danger: true,
    type: n === undefined || n > sureFrom ? o.name : undefined,
    text: o.kind === 'queue' ? 'They are deleted for good, and do not become dead letters. The queue stays, and consumers keep what they hold.'
      : 'They are deleted for all consumer groups. The topic stays.',
    run: async () => {
      const answer = await post('trine/v1/purge', idOf(o));
      const gone = answer?.deleted ?? answer?.count ?? answer?.purged;
      report(gone === undefined ? 'The messages are deleted.' : `${several(gone, 'message is', 'messages are')} deleted.`);
    },
  }));
}

export async function deleteQueue(page, o) {
  const bindings = await maybe(get(`queues/${part(o.vhost)}/${part(o.name)}/bindings`));
  const n = o.waiting ?? o.stored;
  const bound = (bindings ?? []).filter(b => b.source).length;
  const gone = await ask({
    title: `Delete the ${o.kind} ${o.name}`, action: `Delete the ${o.kind}`, danger: true, type: n === undefined || n > sureFrom ? o.name : undefined,
    text: html`<p>${n === undefined ? 'All its messages are' : several(n, 'message is', 'messages are')} deleted with it${
      bound ? html`, and ${several(bound, 'binding')}` : nothing}. ${o.consumers ? html`${several(o.consumers, 'consumer is', 'consumers are')} cancelled.` : nothing}</p>`,
    run: () => remove(`queues/${part(o.vhost)}/${part(o.name)}`),
  });
  if (gone !== undefined) location.hash = to('queues');
}
