// RocketMQ's Node.js client of release 5: rocketmq5.mjs ENDPOINTS RUN STEP... prints "ok   STEP " or "FAIL STEP: why".
// Each step has the topic and the consumer group STEP-RUN, which are there already.
import { createRequire } from 'node:module';

const from = createRequire(process.env.CLIENT_MODULES + '/from.js');
const { Producer, SimpleConsumer, PushConsumer, LitePushConsumerImpl, FilterExpression, ConsumeResult } = from('rocketmq-client-nodejs');
const { TransactionResolution, FilterType } = from('rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb');

const [all, run, ...names] = process.argv.slice(2);
const endpoints = all.split(';')[0]; // this client cannot connect to several
const patience = 100_000;
const quiet = { info() {}, warn() {}, error() {}, debug() {} };
const options = { endpoints, namespace: '', requestTimeout: 10_000, logger: quiet };
const sleep = ms => new Promise(done => setTimeout(done, ms));

const checker = { async check(m) {
  return m.body.toString() === 'orphan' ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK;
} };

// using starts clients, calls use with them, and shuts them down.
async function using(clients, use) {
  const started = [];
  try {
    for (const c of clients) {
      await c.startup();
      started.push(c);
    }
    return await use(...clients);
  } finally {
    for (const c of started) await c.shutdown();
  }
}

const producer = topic => new Producer({ ...options, topic, checker });
const simple = (group, topic, filter = FilterExpression.SUB_ALL) => new SimpleConsumer({ ...options, consumerGroup: group,
  subscriptions: new Map([[topic, filter]]), awaitDuration: 5000 });
const pushing = (topic, consume) => new PushConsumer({ ...options, consumerGroup: topic,
  subscriptions: new Map([[topic, FilterExpression.SUB_ALL]]), messageListener: { consume } });
const litePushing = (topic, got) => new LitePushConsumerImpl({ ...options, consumerGroup: topic, bindTopic: topic,
  messageListener: { consume(m) {
    got.push(m.body.toString());
    return ConsumeResult.SUCCESS;
  } } });
const message = (topic, text, more) => ({ topic, body: Buffer.from(text), ...more });

// take gives n messages, acknowledged; none may come for silent ms after them.
async function take(consumer, n, silent = 0) {
  const got = [];
  let end = Date.now() + patience;
  while (got.length < n || silent && Date.now() < end) {
    if (Date.now() > end) throw new Error(`${got.length} of ${n} messages came`);
    for (const m of await consumer.receive(32, 20_000)) {
      got.push(m);
      await consumer.ack(m);
      if (got.length === n) end = Date.now() + (silent || patience);
    }
  }
  same(got.length, n);
  return got;
}

function same(got, want) {
  if (JSON.stringify(got) !== JSON.stringify(want)) throw new Error(`${JSON.stringify(got)} instead of ${JSON.stringify(want)}`);
}

const texts = ms => ms.map(m => m.body.toString()).sort();

async function until(what, ok) {
  for (const end = Date.now() + patience; !ok(); await sleep(100)) {
    if (Date.now() > end) throw new Error(`waited in vain for ${what()}`);
  }
}

const steps = {
  normal: topic => using([producer(topic), simple(topic, topic)], async (p, c) => {
    for (let i = 0; i < 20; i++) {
      await p.send(message(topic, `m${i}`, { tag: 't', keys: [`k${i}`], properties: new Map([['n', `${i}`]]) }));
    }
    const got = await take(c, 20);
    same(got.map(m => Number(m.properties.get('n'))).sort((a, b) => a - b), [...Array(20).keys()]);
    same(got.every(m => m.tag === 't' && m.keys.length === 1 && m.deliveryAttempt === 1), true);
  }),

  filters: topic => using([producer(topic), simple(topic, topic, new FilterExpression('a || b')),
    simple(`${topic}-sql`, topic, new FilterExpression("n > 5 AND colour = 'blue'", FilterType.SQL))], async (p, tags, sql) => {
    for (let i = 0; i < 9; i++) {
      await p.send(message(topic, `${i}`, { tag: 'abc'[i % 3], properties: new Map([['n', `${i}`], ['colour', 'blue']]) }));
    }
    same(texts(await take(tags, 6)), ['0', '1', '3', '4', '6', '7']);
    same(texts(await take(sql, 3)), ['6', '7', '8']);
  }),

  delayed: topic => using([producer(topic), simple(topic, topic)], async (p, c) => {
    const at = new Date(Date.now() + 4000);
    const recalled = await p.send(message(topic, 'recalled', { deliveryTimestamp: at }));
    await p.send(message(topic, 'late', { deliveryTimestamp: at }));
    await p.recallMessage(topic, recalled.recallHandle);
    same(texts(await take(c, 1, 3000)), ['late']);
    if (Date.now() < at) throw new Error('it came early');
  }),

  transaction: topic => using([simple(topic, topic)], async c => {
    await using([producer(topic)], async dying => {
      for (const [text, end] of [['committed', 'commit'], ['rolled back', 'rollback'], ['orphan']]) {
        const t = dying.beginTransaction();
        await dying.send(message(topic, text), t);
        if (end) await t[end]();
      }
    });
    await using([producer(topic)], async () => same(texts(await take(c, 2)), ['committed', 'orphan']));
  }),

  push: topic => using([producer(topic)], async p => {
    const got = [];
    for (let i = 0; i < 10; i++) await p.send(message(topic, `${i}`));
    await using([pushing(topic, m => {
      if (m.deliveryAttempt === 1) return ConsumeResult.FAILURE;
      got.push(m);
      return ConsumeResult.SUCCESS;
    })], async () => {
      await until(() => `10 messages: ${texts(got)}`, () => got.length >= 10);
      same(texts(got), [...'0123456789']);
    });
  }),

  dead: topic => using([producer(topic), pushing(topic, () => ConsumeResult.FAILURE)], async p => {
    await p.send(message(topic, 'poison', { properties: new Map([['p', 'v']]) }));
    for (const end = Date.now() + patience; ; await sleep(1000)) {
      try {
        return await using([simple(`${topic}-letters`, `%DLQ%${topic}`)],
          async c => same((await take(c, 1))[0].properties.get('p'), 'v'));
      } catch (e) { // there is no such topic yet
        if (Date.now() > end) throw e;
      }
    }
  }),

  priority: topic => using([producer(topic), simple(topic, topic)], async (p, c) => {
    for (const priority of [1, 3, 2, 1, 2, 3]) await p.send(message(topic, `${priority}`, { priority }));
    same((await take(c, 6)).map(m => m.priority), [3, 3, 2, 2, 1, 1]);
  }),

  lite: (topic, got = []) => using([producer(topic), litePushing(topic, got)], async (p, c) => {
    await c.subscribeLite('x');
    for (let i = 0; i < 5; i++) {
      for (const liteTopic of 'zyx') await p.send(message(topic, liteTopic + i, { liteTopic }));
    }
    await until(() => `5 messages: ${got}`, () => got.length >= 5);
    await c.subscribeLite('y');
    await until(() => `10 messages: ${got}`, () => got.length >= 10);
    same(got.join(''), 'x0x1x2x3x4y0y1y2y3y4');
  }),

  exclusive: (topic, got = []) => using([producer(topic), litePushing(topic, []), litePushing(topic, got)], async (p, first, second) => {
    await first.subscribeLite('x');
    await second.subscribeLite('x');
    for (let i = 1; i <= 10; i++) { // the first one goes on asking: this client ignores that it is evicted
      await p.send(message(topic, `${i}`, { liteTopic: 'x' }));
      await until(() => `message ${i}: ${got}`, () => got.length === i);
    }
  }),

  ordered: topic => {
    const got = [], failed = new Set();
    return using([producer(topic), pushing(topic, m => {
      const text = m.body.toString();
      if (text.endsWith('3') && !failed.has(text)) {
        failed.add(text);
        return ConsumeResult.FAILURE;
      }
      got.push(text);
      return ConsumeResult.SUCCESS;
    })], async p => {
      for (let i = 0; i < 10; i++) {
        for (const g of 'xyz') await p.send(message(topic, g + i, { messageGroup: g }));
      }
      await until(() => `30 messages: ${got}`, () => got.length >= 30);
      for (const g of 'xyz') same(got.filter(t => t[0] === g), [...'0123456789'].map(i => g + i));
    });
  },
};

await Promise.all(names.map(async name => {
  try {
    await steps[name](`${name}-${run}`);
    console.log(`ok   ${name} `);
  } catch (e) {
    console.error(e);
    console.log(`FAIL ${name}: ${e}`);
  }
}));
process.exit(0);
