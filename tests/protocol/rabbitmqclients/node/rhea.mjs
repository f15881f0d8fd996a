// Scenarios for rhea. ../doc.go describes the environment, and ../clients_test.go declares the queues.
import assert from "node:assert/strict";
import { on, once, setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const { CA_FILE, CLIENT_MODULES, CONTROL_URL, HOSTS, VHOST } = process.env;
const rhea = createRequire(CLIENT_MODULES + "/from.js")("rhea");
const hosts = HOSTS.split(",");
const signal = AbortSignal.timeout(180_000);
setMaxListeners(0, signal);

/**
 * Opens a connection.
 * @param {number} node wraps around, so every number is valid
 * @param {object} [options] overrides the connection options
 */
function connect(node, options) {
  return rhea.create_container().connect({
    host: hosts[node % hosts.length],
    port: 5672,
    hostname: "vhost:" + VHOST,
    username: "guest",
    password: "guest",
    ...options,
  });
}

/**
 * Sends messages as fast as the link's credit allows, and waits until all are accepted.
 * @param {object} sender
 * @param {object[]} messages
 */
async function send(sender, messages) {
  const accepted = on(sender, "accepted", { signal });
  for (const message of messages) {
    while (!sender.sendable()) await once(sender, "sendable", { signal });
    sender.send(message);
  }
  for (let i = 0; i < messages.length; i++) await accepted.next();
}

/**
 * Returns a function that waits for the receiver's next delivery.
 * @param {object} receiver
 * @returns {() => Promise<{message: object, delivery: object}>}
 */
function deliveries(receiver) {
  const events = on(receiver, "message", { signal });
  return async () => (await events.next()).value[0];
}

/** @param {number} count */
function numbered(count) {
  return Array.from({ length: count }, (_, body) => ({ body, durable: true }));
}

/** @type {Record<string, (name: string) => Promise<void>>} */
const scenarios = {
  async order(name) {
    const next = deliveries(connect(2).open_receiver("/queues/" + name));
    await send(connect(1).open_sender("/queues/" + name), numbered(1000));
    for (let i = 0; i < 1000; i++) assert.equal((await next()).message.body, i);
  },

  // A plain name is an address of version 1, which declares the queue.
  async values(name) {
    const source = { address: name, durable: 1 };
    const body = { text: "é".repeat(200_000), list: [1, 2.5, null], when: new Date(5) };
    await send(connect(1).open_sender({ target: source }), [{ body, subject: "subject" }]);
    const { message } = await deliveries(connect(2).open_receiver({ source }))();
    assert.deepEqual([message.body, message.subject], [body, "subject"]);
  },

  async outcomes(name) {
    const sender = connect(1).open_sender("/queues/" + name);
    await send(sender, [{ body: "retried" }]);
    const next = deliveries(connect(2).open_receiver({ source: "/queues/" + name, autoaccept: false }));
    (await next()).delivery.release();
    (await next()).delivery.modified({ delivery_failed: true });
    const failed = await next();
    assert.equal(failed.message.delivery_count, 1);
    failed.delivery.reject();
    await send(sender, [{ body: "next" }]);
    assert.equal((await next()).message.body, "next");

    const unroutable = connect(1).open_sender("/exchanges/amq.direct/unbound");
    await once(unroutable, "sendable", { signal });
    unroutable.send({ body: "unroutable" });
    await once(unroutable, "released", { signal });
  },

  async drain(name) {
    await send(connect(1).open_sender("/queues/" + name), numbered(3));
    const receiver = connect(2).open_receiver({ source: "/queues/" + name, credit_window: 0 });
    const bodies = [];
    receiver.on("message", ({ message }) => bodies.push(message.body));
    await once(receiver, "receiver_open", { signal });
    receiver.add_credit(10);
    receiver.drain_credit();
    await once(receiver, "receiver_drained", { signal });
    assert.deepEqual(bodies, [0, 1, 2]);
  },

  async rpc(name) {
    const requester = connect(1);
    const replies = requester.open_receiver({ source: { dynamic: true, capabilities: ["temporary-queue"] } });
    const nextReply = deliveries(replies);
    await once(replies, "receiver_open", { signal });
    const queue = { address: name, durable: 1 };
    await send(requester.open_sender({ target: queue }), [{ body: "ping", reply_to: replies.source.address }]);
    const responder = connect(2);
    const { message } = await deliveries(responder.open_receiver({ source: queue }))();
    await send(responder.open_sender({ target: {} }), [{ body: "pong", to: message.reply_to }]);
    assert.equal((await nextReply()).message.body, "pong");
  },

  async stream(name) {
    await send(connect(1).open_sender("/queues/" + name), numbered(10));
    const key = "rabbitmq:stream-offset-spec";
    const filter = { [key]: rhea.types.wrap_described(rhea.types.wrap_long(6), key) };
    const { message } = await deliveries(connect(2).open_receiver({ source: { address: "/queues/" + name, filter } }))();
    assert.deepEqual([message.body, message.message_annotations["x-stream-offset"]], [6, 6]);
  },

  async refusal() {
    const receiver = connect(1).open_receiver({ source: "/queues/missing", credit_window: 0 });
    await once(receiver, "receiver_error", { signal });
    assert.equal(receiver.error.condition, "amqp:not-found");
  },

  async recovery(name) {
    const connection = connect(1, { username: VHOST, non_fatal_errors: ["amqp:internal-error"] });
    connection.on("disconnected", () => {});
    const receiver = connection.open_receiver("/queues/" + name);
    const next = deliveries(receiver);
    await once(receiver, "receiver_open", { signal });
    assert.ok((await fetch(CONTROL_URL + "/close/1")).ok);
    await send(connect(2).open_sender("/queues/" + name), [{ body: "after" }]);
    assert.equal((await next()).message.body, "after");
  },

  async tls(name) {
    const connection = connect(1, { transport: "tls", port: 5671, servername: "", ca: readFileSync(CA_FILE) });
    const queue = { address: name, durable: 1 };
    await send(connection.open_sender({ target: queue }), [{ body: "body" }]);
    assert.equal((await deliveries(connection.open_receiver({ source: queue }))()).message.body, "body");
  },
};

/** @param {string} name */
async function report(name) {
  try {
    await scenarios[name](name);
    console.log("PASS", name);
  } catch (error) {
    console.error(error);
    console.log("FAIL", name, error.message);
  }
}

await Promise.all(Object.keys(scenarios).map(report));
process.exit(0);
