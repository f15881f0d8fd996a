// @ts-check
// The dialogs that change the replicas of a queue or topic, purge it, or delete a queue.
import { get, part } from '../api.js';
import { ask } from '../dialog.js';
import { descriptions } from '../protocols.js';
import { to } from '../route.js';
import { several } from '../text.js';

/** @import { HealthNode, HealthStream, MonitorDetail, MonitorPurged } from 'trine-api' */

/**
 * Returns the internal names of a queue, or of all partitions of a topic.
 * @param {MonitorDetail} o
 */
const streamsOf = o => (o.partition_list?.length ? o.partition_list.map(p => p.stream) : [o.stream]).filter(name => name !== undefined);

const hasReplicas = values => !['single', 'default'].includes(values.mode);
const hasMinimum = values => ['insync', 'pair'].includes(values.mode);

/**
 * Changes the replication mode and the number of replicas.
 * @param {MonitorDetail} o
 */
export async function changeReplication(o) {
  /** @type {HealthStream[]} */
  const [now] = await get('trine/v1/streams?name=' + part(streamsOf(o)[0]));
  const known = descriptions[o.protocol]?.modes ?? [];
  const modes = [...(known.some(m => m.mode === now.mode) ? [] : [{ mode: now.mode, title: now.mode, help: '' }]), ...known,
    { mode: 'default', title: 'As configured', help: "Follow its own settings, its policies and the cluster's default number of replicas." }];
  const number = text => (text === '' ? undefined : Number(text));
  const body = values => ({
    mode: values.mode,
    copies: hasReplicas(values) ? number(values.copies) : undefined,
    min_in_sync: hasMinimum(values) ? number(values.minimum) : undefined,
  });
  await ask({
    title: `Change the replication of ${o.name}`, action: 'Change replication',
    text: `Clients stay connected. Publishing and delivery pause for a few milliseconds.${
      o.kind === 'queue' ? ' Clients keep declaring the queue with the same type, and its features stay the same.' : ''}`,
    fields: [
      { name: 'mode', label: 'Mode', value: now.mode, options: modes.map(m => [m.mode, m.title]),
        help: values => modes.find(m => m.mode === values.mode)?.help,
        changed: values => { // the server chooses a number that suits the new mode
          if (now.mode === 'single') values.copies = '';
        } },
      { name: 'copies', label: 'Replicas', type: 'number', min: 1, max: 7, value: now.copies, placeholder: 'Default', when: hasReplicas },
      { name: 'minimum', label: 'Minimum in-sync replicas', type: 'number', min: 1, value: now.min_in_sync || '', placeholder: 'Default', when: hasMinimum },
    ],
    requests: values => streamsOf(o).map(stream => ({ method: 'PATCH', path: 'trine/v1/streams?name=' + part(stream), body: body(values) })),
    done: `Changed the replication of "${o.name}".`,
  });
}

/**
 * Selects the nodes that have the replicas, and the preferred leader.
 * @param {MonitorDetail} o
 */
export async function moveCopies(o) {
  /** @type {[HealthNode[], HealthStream[]]} */
  const [all, [now]] = await Promise.all([get('trine/v1/nodes'), get('trine/v1/streams?name=' + part(streamsOf(o)[0]))]);
  const current = (now.members ?? []).map(member => member.node);
  const nodes = all.filter(n => current.includes(n.node) || (n.state === 'alive' && !n.witness));
  function selected(values) {
    const leader = Number(values.first);
    if (!values[leader]) throw new Error(`Select node ${leader}, or choose another preferred leader.`);
    return [...new Set([leader, ...current, ...nodes.map(n => n.node)])].filter(node => values[node]);
  }
  await ask({
    title: `Move the replicas of ${o.name}`, action: 'Move replicas',
    fields: [
      ...nodes.map(n => ({ name: String(n.node), type: 'checkbox', label: `Node ${n.node}${n.rack ? `, ${n.rack}` : ''}`, value: current.includes(n.node) })),
      { name: 'first', label: 'Preferred leader', value: current[0], options: nodes.map(n => [n.node, `Node ${n.node}`]) },
    ],
    requests: values => streamsOf(o).map(stream => ({ method: 'POST', path: 'trine/v1/move?name=' + part(stream), body: { nodes: selected(values) } })),
    done: 'Started moving the replicas.',
  });
}

/** @param {MonitorDetail} o */
export const purge = o => ask({
  title: `Purge ${o.name}`, action: 'Delete messages', danger: true,
  text: o.kind === 'queue' ? 'The messages will be deleted permanently, without dead-lettering. The queue and its unacknowledged messages are kept.'
    : 'The messages will be deleted permanently for all consumer groups. The topic is kept.',
  requests: () => ({ method: 'POST', path: 'trine/v1/purge', body: { protocol: o.protocol, vhost: o.vhost || undefined, name: o.name } }),
  done: (/** @type {MonitorPurged[]} */ [response]) => `Deleted ${several(response.purged, 'message')}.`,
});

/** @param {MonitorDetail} o */
export const deleteQueue = o => ask({
  title: `Delete ${o.kind} ${o.name}`, action: `Delete ${o.kind}`,
  text: 'Its messages and bindings will be deleted permanently, and its consumers will be canceled.',
  requests: () => ({ method: 'DELETE', path: `queues/${part(o.vhost ?? '/')}/${part(o.name)}` }),
  done: `Deleted ${o.kind} "${o.name}".`,
  next: () => to('queues'),
});
