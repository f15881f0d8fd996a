// Runs the scenarios for MQTT.js in Chromium, on a page whose origin is not the broker's.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const { BROWSER, BROWSER_MODULES, CLIENT_MODULES, HOSTS, MQTT_USER, TIMEOUT_SECONDS } = process.env;
const { chromium } = createRequire(BROWSER_MODULES + "/from.js")("playwright-core");

const scripts = {
  "/mqtt.js": CLIENT_MODULES + "/node_modules/mqtt/dist/mqtt.esm.js",
  "/scenarios.js": new URL("scenarios.mjs", import.meta.url),
};
const site = createServer(({ url }, response) => {
  response.setHeader("Content-Type", scripts[url] ? "text/javascript" : "text/html");
  response.end(scripts[url] ? readFileSync(scripts[url]) : "<!doctype html>");
}).listen(0, "127.0.0.1");
await once(site, "listening");

const browser = await chromium.launch({
  executablePath: BROWSER,
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
try {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  await page.goto(`http://127.0.0.1:${site.address().port}/`, { timeout: TIMEOUT_SECONDS * 1000 });
  const results = await page.evaluate(
    async (settings) => (await import("/scenarios.js")).run((await import("/mqtt.js")).default, settings),
    { HOSTS, MQTT_USER, TIMEOUT_SECONDS, protocols: ["ws", "wss"] },
  );
  console.log(results.join("\n"));
} finally {
  await browser.close();
  site.close();
}
