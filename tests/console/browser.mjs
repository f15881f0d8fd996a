// A browser with one page, and what the stories ask of it.
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { execFileSync } from 'node:child_process';

const require = createRequire(process.env.CONSOLE_MODULES + '/from.js');
const { chromium } = require('playwright-core');
const axe = fs.readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

export const home = process.env.CONSOLE_AT; // http://ADDRESS:15672/

const patience = 60_000; // for each step: other tests run at the same time

export async function open() {
  const browser = await chromium.launch({
    executablePath: process.env.CONSOLE_BROWSER, args: ['--disable-gpu', '--disable-quic', '--no-first-run',
      '--disable-background-networking', '--disable-component-update', '--disable-sync'] });
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: 'reduce' });
  context.setDefaultTimeout(patience);
  const page = await context.newPage();
  if (process.env.CONSOLE_FILES) await context.route(/\/static\/\w+\//, unbuilt);
  page.wrong = [];
  page.asked = new Set();
  page.on('pageerror', e => page.wrong.push(e.stack));
  page.on('request', r => {
    page.asked.add(new URL(r.url()).pathname.replace(/^\/static\/\w+\//, ''));
    if (!r.url().startsWith(home)) page.wrong.push(`asks another host: ${r.url()}`);
  });
  return { browser, page };
}

/** Takes the console's files from a directory instead of the program, to write pages without building it. */
function unbuilt(route) {
  const name = new URL(route.request().url()).pathname.replace(/^\/static\/\w+\//, '');
  const contentType = { js: 'text/javascript', css: 'text/css', svg: 'image/svg+xml' }[name.split('.').at(-1)];
  return route.fulfill({ path: `${process.env.CONSOLE_FILES}/${name}`, contentType });
}

/** Goes to an address and waits until its figures are there. */
export async function go(page, fragment) {
  await page.evaluate(to => { location.hash = to; }, fragment);
  await page.locator(`main[data-address="${fragment}"][aria-busy=false]`).waitFor();
}

/** What a screen reader, the keyboard or the eye would miss. */
export async function faults(page, rules) {
  if (!await page.evaluate(() => !!window.axe)) await page.evaluate(axe);
  const found = await page.evaluate(only => window.axe.run(document, only ? { runOnly: only } : {}), rules);
  return found.violations.flatMap(v => v.nodes.map(n => `${v.id}: ${n.target} ${n.failureSummary}`));
}

/** The buttons, links and fields that Tab does not reach. It starts again if a refresh added some meanwhile. */
export async function unreachable(page) {
  for (let tries = 1; ; tries++) {
    await page.evaluate(() => { window.before = new Set(document.querySelectorAll('a, button')); });
    const missed = await missedByTab(page);
    const added = await page.evaluate(() => [...document.querySelectorAll('a, button')].some(e => !window.before.has(e)));
    if (!missed.length || !added || tries === 3) return missed;
  }
}

async function missedByTab(page) {
  await page.evaluate(() => { document.activeElement.blur(); getSelection().removeAllRanges(); scrollTo(0, 0); });
  const all = await page.evaluate(() => {
    window.seen = new Set();
    window.heard ??= !addEventListener('focusin', e => window.seen.add(e.target));
    return [...document.querySelectorAll('a, button, input, select, textarea, summary')].filter(e => e.checkVisibility() && !e.disabled).length;
  });
  for (let i = 0; i < all + 5; i++) await page.keyboard.press('Tab');
  return page.evaluate(() => [...document.querySelectorAll('a, button, input, select, textarea, summary')]
    .filter(e => e.checkVisibility() && !e.disabled && !window.seen.has(e)).map(e => e.outerHTML.slice(0, 200)));
}

/** The HTTP API, as an administrator. */
export async function api(method, path, body) {
  const answer = await fetch(home + 'api/' + path, { method, body: body && JSON.stringify(body),
    headers: { Authorization: 'Basic ' + btoa('guest:guest'), 'Content-Type': 'application/json' } });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
  return text && JSON.parse(text);
}

/** Asks again until it is true. */
export async function until(what, ask) {
  for (let end = Date.now() + patience; Date.now() < end;) {
    if (await ask()) return;
    await new Promise(done => setTimeout(done, 100));
  }
  throw new Error(`${what}: not within ${patience / 1000} s`);
}

/** Breaks the cluster, or mends it: kill, start. */
export const cluster = (verb, node) => execFileSync(process.env.CONSOLE_TRINE, ['dev', verb, String(node), '--data', process.env.CONSOLE_DATA]);
