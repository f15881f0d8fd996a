// What the console's modules make of addresses, numbers and texts: node --test modules.mjs
import assert from 'node:assert/strict';
import test from 'node:test';

globalThis.document = { documentElement: { dataset: { protocols: JSON.stringify([
  { id: 'amqp', vhosts: true }, { id: 'kafka', product: 'Kafka', topics: true, topic_forms: { path: '/api/topics' } },
  { id: 'rocketmq', topics: true }, { id: 'line', topics: true }]) } } };
const from = name => import(`../../../internal/admin/console/static/${name}.js`);
const { parse, to, toObject, toGroup } = await from('route');
const { bytes, change, count, lasting, rate, unfolded } = await from('text');

test('RabbitMQ’s addresses lead to the same objects', () => {
  assert.deepEqual(parse('#/queues/%2F/orders'), { page: 'queues', args: ['/', 'orders'], query: {} });
  assert.deepEqual(parse('#/exchanges/%2F/a%2Fb?sort=-name&page=2'), { page: 'exchanges', args: ['/', 'a/b'], query: { sort: '-name', page: '2' } });
  assert.deepEqual(parse(''), { page: '', args: [], query: {} });
});

test('every name survives its address', () => {
  for (const name of ['orders', 'a/b', 'a?b=c', '100%', 'ä #1', '%2F', '..']) {
    assert.deepEqual(parse(to('queues', name, name, { name })), { page: 'queues', args: [name, name], query: { name } });
    assert.equal(parse(toObject({ protocol: 'amqp', vhost: '/', name })).args[1], name);
    assert.equal(parse(toGroup({ protocol: 'rocketmq', name })).query.protocol, 'rocketmq');
  }
});

test('addresses follow from the protocols that the node describes', () => {
  assert.equal(toObject({ protocol: 'kafka', name: 'a' }), '#/topics/a');
  assert.equal(toObject({ protocol: 'line', name: 'a' }), '#/topics/a?protocol=line');
  assert.equal(toGroup({ protocol: 'line', name: 'g' }), '#/groups/g?protocol=line');
});

test('what is not known is a dash, never a number', () => {
  for (const show of [bytes, change, count, lasting, rate]) {
    for (const unknown of [undefined, null, NaN]) assert.equal(show(unknown), '–');
    assert.notEqual(show(0), '–');
  }
});

test('numbers have their unit', () => {
  assert.deepEqual([count(3118), rate(54), rate(0.24), change(36), change(-1200), bytes(1536), bytes(512)],
    ['3,118', '54/s', '0.2/s', '+36/s', '−1,200/s', '1.5 KiB', '512 B']);
  assert.deepEqual([82, 61_000, 840_000, 7_200_000, 259_200_000].map(lasting), ['82 ms', '61 s', '14 min', '2 h', '3 days']);
});

test('JSON is unfolded without a change to its numbers and texts', () => {
  assert.equal(unfolded('{"n":12345678901234567890,"t":"a, {b}: \\"c\\"","e":[],"l":[1,2]}'),
    '{\n  "n": 12345678901234567890,\n  "t": "a, {b}: \\"c\\"",\n  "e": [],\n  "l": [\n    1,\n    2\n  ]\n}');
  for (const text of ['hello', '{broken', '', '12']) assert.equal(unfolded(text), text);
});

test('chart axes have round ticks that cover the values', async () => {
  globalThis.document.createTreeWalker = () => ({}); // lit-html calls it when it is loaded
  const { timeTicks, valueTicks } = await from('chart');
  assert.deepEqual(valueTicks(0, 1000), [0, 1]);
  assert.deepEqual(valueTicks(77, 1000), [0, 20, 40, 60, 80]);
  assert.deepEqual(valueTicks(3999, 1000), [0, 1000, 2000, 3000, 4000]);
  assert.deepEqual(valueTicks(3 * 2 ** 30, 1024), [0, 1, 2, 3].map(n => n * 2 ** 30));
  const evening = new Date(2026, 0, 15, 21, 35).getTime();
  assert.deepEqual(timeTicks(evening - 86_100_000, evening).map(at => new Date(at).getHours()), [0, 4, 8, 12, 16, 20]);
});

test('the Settings tab tells a missing permission from a disabled protocol', async () => {
  globalThis.document.createTreeWalker = () => ({});
  const { loadSettings } = await from('pages/topics');
  const failing = status => loadSettings(() => Promise.reject({ status }), { protocol: 'kafka', name: 'a' });
  assert.match((await failing(403)).unavailable, /permission/);
  assert.match((await failing(404)).unavailable, /does not serve Kafka/);
  await assert.rejects(failing(503));
});
