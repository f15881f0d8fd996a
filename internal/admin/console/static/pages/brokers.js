// @ts-check
// RocketMQ's brokers: their replication modes and settings.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { crumbs, facts, section, state } from '../parts.js';
import { descriptions } from '../protocols.js';
import { ask as query, to } from '../route.js';
import { table } from '../table.js';
import { count, none } from '../text.js';
import { settingsTable } from './settings.js';

/** @import { RocketmqHttpapiBroker } from 'trine-api' */

const [protocol] = Object.values(descriptions).filter(d => d.brokers_endpoint);
const listTitle = `${protocol.product} brokers`;
const endpoint = name => protocol.brokers_endpoint + query({ name });

const modes = {
  single: { title: 'Single master', replicas: 1, help: 'Its queues are unavailable while its node is down.' },
  async: { title: 'Asynchronous slave', replicas: 2, help: 'The master acknowledges a message before the slave has it.' },
  sync: { title: 'Synchronous slave', replicas: 2,
    help: 'Master and slave acknowledge a message. If the slave is down, the master acknowledges alone.' },
  strict: { title: 'Synchronous slave, strict', replicas: 2,
    help: 'Master and slave acknowledge a message. If the slave is down, writes fail.' },
  dledger: { title: 'DLedger', replicas: 3, help: 'A majority flushes each message, and the replicas elect the master.' },
};

export const title = route => route.args[0] ?? listTitle;

export async function load(get, { args: [name] }) {
  const { items } = await get(endpoint());
  const broker = items.find(b => b.name === name);
  if (name && !broker) throw new Error(`Broker "${name}" not found.`);
  return { items, broker };
}

export const view = ({ items, broker }, page) => (broker ? brokerView(page, broker) : listView(page, items));

const modeTitle = broker => modes[broker.mode]?.title ?? broker.mode;
const yesNo = value => (value ? 'yes' : 'no');

function modeButton(page, text, brokers) {
  if (!page.may('administrator') || !brokers.length) return nothing;
  return html`<div class="buttons">
    <button type="button" @click=${() => changeMode(brokers)}>${text}</button></div>`;
}

const listView = (page, brokers) => html`
  ${crumbs(['Nodes', to('nodes')])}
  <div class="head"><h1 tabindex="-1">${listTitle}</h1>${modeButton(page, 'Change mode of all', brokers)}</div>
  ${warnings(brokers)}
  ${table(page, {
    caption: listTitle, rows: brokers, key: b => b.name, empty: `No node serves ${protocol.product} clients.`,
    columns: [
      { name: 'Name', short: true, cell: b => html`<a href=${to('brokers', b.name)}>${b.name}</a>` },
      { name: 'Mode', grow: true, cell: modeTitle },
      { name: 'Replicas', number: true, cell: b => count(b.replicas) },
      { name: 'Nodes', wide: true, cell: b => b.nodes.join(', ') || none },
      { name: 'Flush', wide: true, cell: b => yesNo(b.flush) },
      { name: 'Failover', wide: true, cell: b => yesNo(b.failover) },
      { name: 'State', wide: true, cell: writable },
    ],
  })}`;

const writable = broker => (broker.writable ? state('ok', 'writable') : state('warn', 'not writable'));

const warnings = brokers => brokers.flatMap(broker => (broker.warnings ?? []).map(
  text => html`<p>${state('warn', broker.name)}: ${text}.</p>`));

const brokerView = (page, broker) => html`
  ${crumbs(['Nodes', to('nodes')], [listTitle, to('brokers')])}
  <div class="head"><h1 tabindex="-1">${broker.name}</h1>${writable(broker)}${modeButton(page, 'Change mode', [broker])}</div>
  ${warnings([broker])}
  ${facts(['Mode', modeTitle(broker)], ['Replicas', count(broker.replicas)], ['Nodes', broker.nodes.join(', ') || none],
    ['Flush', yesNo(broker.flush)], ['Failover', yesNo(broker.failover)])}
  ${section('Settings', settingsTable(page, {
    caption: 'Broker settings', settings: broker.settings, path: page.may('administrator') && endpoint(broker.name),
  }))}`;

const canPromote = values => ['sync', 'strict'].includes(values.mode);

/** Returns the request for what was entered in the dialog. Fields that the mode does not have are omitted. */
const modeChange = values => ({
  mode: values.mode,
  replicas: values.mode !== 'single' && values.replicas !== '' ? Number(values.replicas) : undefined,
  flush: values.mode === 'dledger' ? undefined : values.flush,
  promote: canPromote(values) ? values.promote : undefined,
});

/**
 * Changes the mode of brokers. The dialog starts with the values of the first.
 * @param {RocketmqHttpapiBroker[]} brokers
 */
function changeMode(brokers) {
  const [first] = brokers;
  const replicas = values => (values.mode === first.mode ? first.replicas : modes[values.mode].replicas);
  return ask({
    title: `Change the mode of ${brokers.length > 1 ? 'all brokers' : first.name}`, action: 'Change mode',
    text: 'The mode applies to all existing and future queues. Clients stay connected.',
    fields: [
      { name: 'mode', label: 'Mode', value: first.mode, help: values => modes[values.mode].help,
        options: Object.entries(modes).map(([mode, about]) => [mode, about.title]) },
      { name: 'replicas', label: 'Replicas', type: 'number', min: 2, max: 7, when: values => values.mode !== 'single',
        help: values => `Including the master. Leave empty for ${replicas(values)}.` },
      { name: 'flush', label: 'Flush messages to disk before acknowledging them', type: 'checkbox', value: first.flush,
        when: values => values.mode !== 'dledger' },
      { name: 'promote', label: 'Let the slave take over when the master fails', type: 'checkbox', value: first.promote,
        when: canPromote },
    ],
    requests: values => brokers.map(broker => ({ method: 'PATCH', path: endpoint(broker.name), body: modeChange(values) })),
    done: `Changed the mode of ${brokers.map(b => b.name).join(', ')}.`,
  });
}
