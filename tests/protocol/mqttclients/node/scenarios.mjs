// Scenarios for MQTT.js. They run in Node.js and in a browser, so this file imports nothing.

const ports = { mqtt: 1883, mqtts: 8883, ws: 15675, wss: 15676 };
const numbers = Array.from({ length: 30 }, (_, n) => String(n).padStart(2, "0"));
const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } };

function equal(got, want) {
  if (JSON.stringify(got) !== JSON.stringify(want)) throw new Error(`got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
}

/** Collects the messages of one or more clients. */
class Inbox {
  packets = [];
  wake = () => {};

  add(packet) {
    this.packets.push(packet);
    this.wake();
  }

  async take(count) {
    while (this.packets.length < count) await new Promise((resolve) => (this.wake = resolve));
    return this.packets.splice(0, count);
  }

  /** Checks the payloads of the next messages, and returns the last message. */
  async expect(payloads) {
    const packets = await this.take(payloads.length);
    equal(packets.map((packet) => String(packet.payload)), payloads);
    return packets.at(-1);
  }
}

async function subscribe(connecting, topic, qos = 1) {
  const client = await connecting;
  equal((await client.subscribeAsync(topic, { qos }))[0].qos, qos);
  return client;
}

async function publish(connecting, topic, payloads, options) {
  const client = await connecting;
  await Promise.all(payloads.map((payload) => client.publishAsync(topic, payload, { qos: 1, ...options })));
}

const qos = (level) => async (connect, name) => {
  const subscriber = await subscribe(connect(), name + "/+", level);
  await publish(connect(), name + "/a", numbers, { qos: level });
  equal((await subscriber.inbox.expect(numbers)).qos, level);
};

const retained = (level) => async (connect, name) => {
  await publish(connect(), name + "/lamp", ["off", "on"], { retain: true });
  const subscriber = await subscribe(connect(), `${name}/${level}`);
  equal((await subscriber.inbox.expect(["on"])).retain, true);
};

const echo = (protocol) => async (connect, name) => {
  const client = await subscribe(connect({ protocol }), name);
  const payloads = ["small", "large".repeat(20_000)];
  await publish(client, name, payloads);
  await client.inbox.expect(payloads);
};

const commonScenarios = {
  "qos-0": qos(0),
  "qos-1": qos(1),
  "qos-2": qos(2),
  retained: retained("lamp"),
  "retained-wildcard": retained("#"),

  async "persistent-session"(connect, name) {
    const first = await subscribe(connect({ clientId: name, ...persistent }), name);
    await first.endAsync();
    await publish(connect(), name, numbers);
    const second = await connect({ clientId: name, ...persistent });
    equal([first.sessionPresent, second.sessionPresent], [false, true]);
    await second.inbox.expect(numbers);
  },

  async will(connect, name) {
    const watcher = await subscribe(connect(), name);
    (await connect({ will: { topic: name, payload: "offline", qos: 1 } })).end(true);
    await watcher.inbox.expect(["offline"]);
  },

  async "shared-subscription"(connect, name) {
    const inbox = new Inbox();
    for (let i = 0; i < 2; i++) await subscribe(connect({}, inbox), "$share/workers/" + name);
    await publish(connect(), name, numbers);
    equal((await inbox.take(numbers.length)).map((packet) => String(packet.payload)).sort(), numbers);
  },
};

const version5Scenarios = {
  async "request-response"(connect, name) {
    const service = await subscribe(connect(), name);
    const caller = await subscribe(connect(), name + "/reply");
    await publish(caller, name, ["ping"], { properties: { responseTopic: name + "/reply", correlationData: "c1" } });
    const { responseTopic, correlationData } = (await service.inbox.expect(["ping"])).properties;
    await publish(service, responseTopic, ["pong"], { properties: { correlationData } });
    equal(String((await caller.inbox.expect(["pong"])).properties.correlationData), "c1");
  },

  async "topic-aliases"(connect, name) {
    const subscriber = await subscribe(connect({ properties: { topicAliasMaximum: 5 } }), name);
    await publish(connect({ autoAssignTopicAlias: true }), name, numbers);
    equal((await subscriber.inbox.expect(numbers)).topic, name);
  },
};

/**
 * Runs the scenarios one at a time, and returns a line with the result of each.
 * @param {object} mqtt the library
 * @param {object} settings the environment variables that ../doc.go describes, and:
 * @param {string[]} settings.protocols the URL schemes to test; most scenarios use the first
 * @param {string} [settings.ca] the content of CA_FILE
 */
export async function run(mqtt, { HOSTS, MQTT_USER, TIMEOUT_SECONDS, protocols, ca }) {
  const hosts = HOSTS.split(",");
  let connections = 0;
  const connector = (protocolVersion) => ({ protocol = protocols[0], ...options } = {}, inbox = new Inbox()) =>
    new Promise((resolve, reject) => {
      const client = mqtt.connect(`${protocol}://${hosts[connections++ % hosts.length]}:${ports[protocol]}/ws`, {
        protocolVersion, username: MQTT_USER, password: "guest", ca, reconnectPeriod: 0, connectTimeout: TIMEOUT_SECONDS * 1000, ...options,
      });
      client.on("message", (topic, _, packet) => inbox.add({ ...packet, topic }));
      client.on("connect", ({ sessionPresent }) => resolve(Object.assign(client, { inbox, sessionPresent })));
      client.on("error", reject);
    });

  const common = { ...commonScenarios, ...Object.fromEntries(protocols.map((protocol) => [protocol, echo(protocol)])) };
  const results = [];
  for (const [prefix, connect, scenarios] of [["v3-", connector(4), common], ["v5-", connector(5), { ...common, ...version5Scenarios }]]) {
    for (const [suffix, scenario] of Object.entries(scenarios)) {
      const name = prefix + suffix;
      const expired = new Promise((_, reject) => setTimeout(reject, TIMEOUT_SECONDS * 1000, new Error("timed out")));
      results.push(await Promise.race([scenario(connect, name), expired]).then(() => `PASS ${name}`, (error) => `FAIL ${name} ${error}`));
    }
  }
  return results;
}
