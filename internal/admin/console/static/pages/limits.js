// @ts-check
// The limits of tenants: users, virtual hosts, and the topics with a prefix.
import { html, nothing } from '../lit/lit-html.js';
import { maybe, part } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, section, state } from '../parts.js';
import { ask as query, to } from '../route.js';
import { table } from '../table.js';
import { bytes, count, none } from '../text.js';
import { userNames, vhostNames } from './names.js';

/** @typedef {'user'|'vhost'|'topics'} Kind */
/** @typedef {{ kind: Kind, owner: string, name: string, value: number, used?: number }} Limit */

export const title = 'Limits';

/** @type {Record<string, string>} */
const labels = { 'max-connections': 'Connections', 'max-channels': 'Channels', 'max-queues': 'Queues', 'max-partitions': 'Partitions',
  'max-bytes': 'Stored size', 'max-publish-rate': 'Publish rate per node',
  'kafka-produce-rate': 'Kafka produce rate per node', 'kafka-consume-rate': 'Kafka consume rate per node' };

/** @type {Record<string, string>} The limits that are Kafka's quotas. */
const quotas = { 'kafka-produce-rate': 'producer_byte_rate', 'kafka-consume-rate': 'consumer_byte_rate' };

const kinds = {
  user: { label: 'User', limits: ['max-connections', 'max-channels', ...Object.keys(quotas)], owner: { suggest: v => userNames(v.owner) } },
  vhost: { label: 'Virtual host', limits: ['max-connections', 'max-queues', 'max-bytes', 'max-publish-rate'], owner: { suggest: v => vhostNames(v.owner) } },
  topics: { label: 'Topic', limits: ['max-partitions', 'max-bytes', 'max-publish-rate'],
    owner: { label: 'Topics', help: 'A prefix followed by *, such as shop-*. The matching Kafka and RocketMQ topics are limited together.' } },
};

/** @type {[number, string][]} */
const units = [[1, 'bytes'], [1024, 'KiB'], [1e6, 'MB'], [1024 ** 2, 'MiB'], [1e9, 'GB'], [1024 ** 3, 'GiB'], [1e12, 'TB'], [1024 ** 4, 'TiB']];

const isRate = (name = '') => name.endsWith('-rate');
const isSize = (name = '') => name === 'max-bytes' || isRate(name);

/**
 * Returns the limits that the user may see. Only an administrator gets their use, and those of topics and of Kafka's rates.
 * @returns {Promise<Limit[]>}
 */
export async function load(get, _, page) {
  const administers = page.may('administrator');
  const [hosts, users, counted, kafka] = await Promise.all([get('vhost-limits'), get('user-limits'),
    administers ? maybe(get('trine/v1/limits')) : undefined, administers ? maybe(get('trine/v1/kafka/quotas')) : undefined]);
  // RabbitMQ's lists also have the limits that are negative, which means unlimited.
  const stored = (kind, list) => list.flatMap(entry => Object.entries(entry.value).map(([name, value]) => ({ kind, owner: entry[kind], name, value })));
  const rates = (kafka?.items ?? []).filter(q => q.entity.user && Object.keys(q.entity).length === 1).flatMap(q => Object.keys(quotas)
    .filter(name => quotas[name] in q.limits).map(name => ({ kind: 'user', owner: q.entity.user, name, value: q.limits[quotas[name]] })));
  const all = [...stored('vhost', hosts), ...stored('user', users), ...rates,
    ...(counted?.items ?? []).map(l => ({ kind: l.kind, owner: l.name, name: l.limit, value: l.max, used: l.used }))];
  return [...new Map(all.map(limit => [keyOf(limit), limit])).values()];
}

/** @param {Partial<Limit>} limit */
const keyOf = limit => [limit.kind, limit.owner, limit.name].join('\n');

export const view = (all, page) => html`
  <div class="head"><h1 tabindex="-1">Limits</h1></div>
  ${adminTabs(page)}
  ${limits(page, 'vhost', all)}
  ${limits(page, 'user', all)}
  ${page.may('administrator') ? limits(page, 'topics', all) : nothing}`;

/**
 * Returns the request that sets a limit in the API that owns it, or that removes it if the value is null.
 * @param {Record<string, any>} limit
 * @param {number|null} value
 * @param {string} [mode]
 */
function change({ kind, owner, name }, value, mode) {
  if (kind === 'topics') return { method: 'PATCH', path: 'trine/v1/limits' + query({ topics: owner }), body: { limits: { [name]: value } } };
  if (name in quotas) return { method: 'PATCH', path: 'trine/v1/kafka/quotas' + query({ user: owner }), body: { limits: { [quotas[name]]: value } } };
  const path = `${kind}-limits/${part(owner)}/${name}`;
  return value === null ? { method: 'DELETE', path } : { method: 'PUT', path: `${path}?mode=${mode}`, body: { value } };
}

/**
 * Adds a limit, or changes one that has a value.
 * @param {Partial<Limit> & { kind: Kind }} limit
 * @param {Limit[]} all
 */
function edit(limit, all) {
  const { label, limits: choices, owner } = kinds[limit.kind];
  const { value: old = 0 } = limit;
  const [unit] = (isSize(limit.name) && old > 0 && units.findLast(([size]) => old % size === 0)) || [limit.name ? 1 : 1e6];
  return ask({
    title: limit.name ? `Edit ${limit.name} for ${limit.owner}` : `Add a ${label.toLowerCase()} limit`, action: 'Save',
    fields: [
      !limit.owner && { name: 'owner', label, required: true, ...owner },
      !limit.name && { name: 'name', label: 'Limit', options: choices.map(name => [name, labels[name]]) },
      { name: 'value', label: 'Maximum', type: 'number', min: 0, required: true, value: limit.name && old / unit },
      { name: 'unit', label: 'Unit', options: units, value: unit, when: values => isSize(limit.name ?? values.name),
        help: values => (isRate(limit.name ?? values.name) ? 'The rate is per second.' : 'Only one replica of each message counts.') },
    ],
    requests(values) {
      const wanted = { ...limit, ...values };
      if (!limit.name && all.some(other => keyOf(other) === keyOf(wanted))) {
        throw new Error(`The limit ${wanted.name} for "${wanted.owner}" already exists. Edit it instead.`);
      }
      return change(wanted, Number(values.value) * (isSize(wanted.name) ? Number(values.unit) : 1), limit.name ? 'alter' : 'create');
    },
    done: 'Saved the limit.',
  });
}

/** @param {Limit} limit */
const remove = limit => ask({
  title: `Remove ${limit.name} for ${limit.owner}`, action: 'Remove',
  requests: () => change(limit, null),
  done: 'Removed the limit.',
});

/**
 * @param {Limit} limit
 * @param {number} n
 */
const amount = ({ name }, n) => (isSize(name) ? bytes(n) + (isRate(name) ? '/s' : '') : count(n));

/** @param {Limit} limit */
function usedCell(limit) {
  if (limit.used === undefined) return none;
  const text = amount(limit, limit.used);
  return limit.value > 0 && limit.used >= limit.value ? state('warn', `${text}, reached`) : text;
}

/**
 * Returns the section with the limits of one kind of tenant.
 * @param {any} page
 * @param {Kind} kind
 * @param {Limit[]} all the result of load
 * @param {string} [owner] the only user or virtual host, on its own page
 */
export function limits(page, kind, all, owner) {
  const rows = all.filter(limit => limit.kind === kind && (!owner || limit.owner === owner));
  const { label } = kinds[kind];
  const editable = page.may('administrator');
  const linked = kind === 'vhost' || (kind === 'user' && editable);
  const buttons = (/** @type {Limit} */ r) => html`<div class="buttons">
    <button type="button" class="quiet" aria-label=${`Edit ${r.name} for ${r.owner}`} @click=${() => edit(r, all)}>Edit</button>
    <button type="button" class="quiet" aria-label=${`Remove ${r.name} for ${r.owner}`} @click=${() => remove(r)}>Remove</button></div>`;
  return section(owner ? 'Limits' : `${label} limits`, table(page, {
    caption: `${label} limits`, rows, key: keyOf, empty: 'No limits are set.',
    columns: [
      ...owner ? [] : [{ name: label, grow: true, cell: r => (linked ? html`<a href=${to(kind + 's', r.owner)}>${r.owner}</a>` : r.owner) }],
      { name: 'Limit', cell: r => labels[r.name] ?? r.name },
      { name: 'Maximum', number: true, cell: r => (r.value < 0 ? 'unlimited' : amount(r, r.value)) },
      ...editable ? [{ name: 'Used', number: true, wide: true, cell: usedCell }, { name: '', number: true, cell: buttons }] : [],
    ],
  }), editable ? html`<button type="button" @click=${() => edit({ kind, owner }, all)}>Add ${label.toLowerCase()} limit</button>` : nothing);
}
