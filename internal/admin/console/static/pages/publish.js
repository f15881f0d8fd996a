// The dialog that publishes one message to an exchange.
import { part, post } from '../api.js';
import { ask, report } from '../dialog.js';

/** "name: value" lines as an object. */
export const lines = text => Object.fromEntries((text ?? '').split('\n').filter(l => l.trim()).map(l => {
  const colon = l.indexOf(':');
  if (colon < 1) throw new Error(`Invalid header "${l}". Use the format "name: value".`);
  return [l.slice(0, colon).trim(), l.slice(colon + 1).trim()];
}));

export const publishTo = (page, exchange) => ask({
  title: `Publish to ${exchange.name || 'the default exchange'}`, action: 'Publish', wide: true,
  fields: [{ name: 'key', label: 'Routing key' }, { name: 'body', label: 'Body', rows: 8 },
    { name: 'headers', label: 'Headers', rows: 2, placeholder: 'region: eu', help: 'One header per line.' }],
  run: async v => {
    const { routed } = await post(`exchanges/${part(exchange.vhost)}/${part(exchange.name || 'amq.default')}/publish`,
      { routing_key: v.key, payload: v.body, payload_encoding: 'string', properties: { delivery_mode: 2, headers: lines(v.headers) } });
    if (!routed) throw new Error('The message was not routed to any queue because no binding matches it.');
    report('Published the message.');
  },
}).then(done => done !== undefined && page.refresh());
