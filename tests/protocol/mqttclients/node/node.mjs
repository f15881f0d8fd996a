// Runs the scenarios for MQTT.js in Node.js.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { run } from "./scenarios.mjs";

const mqtt = createRequire(process.env.CLIENT_MODULES + "/from.js")("mqtt");
const ca = readFileSync(process.env.CA_FILE, "utf8");
const results = await run(mqtt, { ...process.env, ca, protocols: ["mqtt", "mqtts", "ws", "wss"] });
process.stdout.write(results.join("\n") + "\n", () => process.exit());
