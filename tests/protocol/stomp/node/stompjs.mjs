// Scenarios for stompjs over WebSocket. ../doc.go describes the environment.
import assert from "node:assert/strict";
import { EventEmitter, on } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const { CA_FILE, CLIENT_MODULES, HOSTS, VHOST } = process.env;
const require = createRequire(CLIENT_MODULES + "/from.js");
const { Client } = require("@stomp/stompjs");
const WebSocket = require("ws");
const hosts = HOSTS.split(",");
const url = (node) => `ws://${hosts[node % hosts.length]}:15674/ws`;

/** Connects a client, and keeps the WebSocket messages that it receives in client.received. */
function connect(address, options) {
  return new Promise((resolve, reject) => {
    const client = new Client({
      webSocketFactory: () =>
        new WebSocket(address, client.stompVersions.protocolVersions(), { ca: readFileSync(CA_FILE) }).on(
          "message",
          (data, binary) => client.received.push({ data: Buffer.from(data), binary }),
        ),
      connectHeaders: { host: VHOST, login: VHOST, passcode: "secret" },
      heartbeatIncoming: 60_000,
      heartbeatOutgoing: 60_000,
      onConnect: () => resolve(client),
      onStompError: (frame) => reject(new Error(frame.body)),
      onWebSocketError: reject,
      ...options,
    });
    client.received = [];
    client.activate();
  });
}

/** Subscribes, waits for the receipt, and returns a function that waits for the next message. */
async function subscribe(client, destination, headers) {
  const emitter = new EventEmitter();
  const messages = on(emitter, "message");
  await new Promise((resolve) => {
    client.watchForReceipt("subscribed", resolve);
    client.subscribe(destination, (message) => emitter.emit("message", message), { receipt: "subscribed", ...headers });
  });
  return async () => (await messages.next()).value[0];
}

const scenarios = {
  async eachFrameIsOneTextMessage() {
    const [sender, receiver] = await Promise.all([connect(url(0)), connect(url(1))]);
    const next = await subscribe(receiver, "/topic/chat.*");
    const bodies = ["héllo", "", "😀".repeat(50_000), "last"];
    bodies.forEach((body) => sender.publish({ destination: "/topic/chat.room", body, headers: { note: "a:b\n" } }));
    for (const body of bodies) {
      const message = await next();
      assert.deepEqual([message.body, message.headers.note], [body, "a:b\n"]);
    }
    const frames = receiver.received.filter(({ data }) => data.includes("MESSAGE\n"));
    assert.deepEqual(frames.map(({ binary }) => binary), [false, false, false, false]);
  },

  async fragmentedFramesAndTransactions() {
    const client = await connect(url(2), { splitLargeFrames: true, maxWebSocketChunkSize: 7 });
    const next = await subscribe(client, "/queue/work", { ack: "client", "prefetch-count": "1" });
    const transaction = client.begin();
    for (const body of ["one", "two"]) {
      client.publish({ destination: "/queue/work", body, headers: { transaction: transaction.id } });
    }
    transaction.commit();
    (await next()).ack();
    assert.equal((await next()).body, "two");
  },

  async durableSubscriptionOverTLS() {
    const headers = { id: "reader", durable: "true", "auto-delete": "false" };
    const first = await connect(`wss://${hosts[0]}:15673/ws`);
    await subscribe(first, "/topic/news", headers);
    await first.deactivate();
    const second = await connect(url(1));
    second.publish({ destination: "/topic/news", binaryBody: new Uint8Array([0, 1, 2]) });
    const next = await subscribe(second, "/topic/news", headers);
    assert.deepEqual([...(await next()).binaryBody], [0, 1, 2]);
  },

  async wrongPassword() {
    const connectHeaders = { host: VHOST, login: VHOST, passcode: "wrong" };
    await assert.rejects(connect(url(0), { connectHeaders }), /Access refused/);
  },
};

for (const [name, scenario] of Object.entries(scenarios)) {
  console.log(name);
  await scenario();
}
process.exit(0);
