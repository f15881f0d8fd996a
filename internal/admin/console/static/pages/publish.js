// @ts-check
// The dialogs that publish one message.
import { part, post } from '../api.js';
import { ask, report } from '../dialog.js';
import { count } from '../text.js';

/** @import { MonitorObject, MonitorPlace } from 'trine-api' */

const contentFields = [{ name: 'body', label: 'Body', rows: 8 },
  { name: 'headers', label: 'Headers', rows: 2, placeholder: 'region=eu', help: 'One header per line, as name=value.' }];

/**
 * Parses one header per line.
 * @param {string} text
 * @param {boolean} repeatable whether the values of a repeated name become a list
 */
function parseHeaders(text, repeatable) {
  const headers = new Map();
  for (const line of text.split('\n').filter(l => l.trim())) {
    const [name, value] = line.split(/=(.*)/s).map(s => s.trim());
    if (!name || value === undefined) throw new Error(`Invalid header "${line}". Use the format name=value.`);
    if (headers.has(name) && !repeatable) throw new Error(`The header "${name}" can have only one value.`);
    headers.set(name, headers.has(name) ? [headers.get(name), value].flat() : value);
  }
  return Object.fromEntries(headers);
}

/**
 * Publishes to a queue or topic.
 * @param {MonitorObject} o
 */
export const publish = (page, o) => ask({
  title: `Publish to ${o.name}`, action: 'Publish', wide: true,
  fields: [o.kind === 'topic' && { name: 'key', label: 'Key' }, ...contentFields],
  async run(v) {
    /** @type {MonitorPlace} */
    const at = await post('trine/v1/messages', { protocol: o.protocol, vhost: o.vhost, name: o.name, key: v.key || undefined,
      headers: parseHeaders(v.headers, o.kind === 'topic'), body: v.body });
    const partition = o.partitions > 1 ? ` in partition ${at.partition}` : '';
    report(`Published the message${at.offset === undefined ? '' : ` at offset ${count(at.offset)}`}${partition}.`);
  },
}).then(done => done !== undefined && page.ask({}, true)); // reloads the page and repeats its search

/** @param {{ vhost: string, name: string }} exchange */
export const publishTo = (page, exchange) => ask({
  title: `Publish to ${exchange.name || 'the default exchange'}`, action: 'Publish', wide: true,
  fields: [{ name: 'key', label: 'Routing key' }, ...contentFields],
  async run(v) {
    const { routed } = await post(`exchanges/${part(exchange.vhost)}/${part(exchange.name || 'amq.default')}/publish`,
      { routing_key: v.key, payload: v.body, payload_encoding: 'string', properties: { delivery_mode: 2, headers: parseHeaders(v.headers, false) } });
    if (!routed) throw new Error('The message was not routed to any queue because no binding matches it.');
    report('Published the message.');
  },
}).then(done => done !== undefined && page.refresh());
