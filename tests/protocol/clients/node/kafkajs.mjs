// Copies as ../doc.go says, with KafkaJS.
import { createRequire } from "node:module";

const { Kafka, logLevel } = createRequire(process.env.CLIENT_MODULES + "/from.js")("kafkajs");

const [addresses, source, target, by, n] = process.argv.slice(3);
const kafka = new Kafka({ brokers: addresses.split(","), logLevel: logLevel.WARN });
const consumer = kafka.consumer({ groupId: by });
const producer = kafka.producer({ transactionalId: by, idempotent: true, maxInFlightRequests: 1 });
await Promise.all([consumer.connect(), producer.connect()]);
await consumer.subscribe({ topics: [source], fromBeginning: true });

let copied = 0;
let tries = 0;
const failed = (why) => {
  console.error(why);
  process.exit(1);
};
setTimeout(() => failed(`only ${copied} of ${n} in a minute`), 60000).unref();
await new Promise((done) => {
  const copy = async ({ batch }) => {
    for (let i = 0; i < batch.messages.length; i += 100) {
      const part = batch.messages.slice(i, i + 100);
      for (let ended = false; !ended; ) {
        const transaction = await producer.transaction();
        const messages = part.map(({ key, value }) => ({ key, value, partition: batch.partition }));
        await transaction.send({ topic: target, messages });
        if (++tries % 3 === 0) {
          await transaction.abort(); // as if something went wrong: it is done once more
          continue;
        }
        const offset = String(Number(part.at(-1).offset) + 1);
        const topics = [{ topic: source, partitions: [{ partition: batch.partition, offset }] }];
        await transaction.sendOffsets({ consumerGroupId: by, topics });
        await transaction.commit();
        copied += part.length;
        ended = true;
      }
    }
    if (copied >= Number(n)) done();
  };
  const eachBatch = (payload) => copy(payload).catch((why) => failed(why));
  consumer.run({ autoCommit: false, eachBatch }).catch(failed);
});
await Promise.all([consumer.disconnect(), producer.disconnect()]);
