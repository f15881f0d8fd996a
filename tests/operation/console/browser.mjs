// Helpers for the story files, which runStories in runner_test.go runs against a cluster.
//
// Environment variables for developers:
//   CONSOLE_STORY        runs only the stories whose names match this regular expression
//   CONSOLE_SCREENSHOTS  a directory for screenshots of every checked page and of every failure
//   CONSOLE_FILES        serves the console from this directory, so that no rebuild is needed
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { execFileSync } from 'node:child_process';

const require = createRequire(process.env.CONSOLE_MODULES + '/from.js');
const { chromium } = require('playwright-core');
const axe = fs.readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

export const home = process.env.CONSOLE_AT; // http://ADDRESS:15672/

const patience = 60_000; // for each step: other tests run at the same time
const desktop = { width: 1280, height: 800 };
const phone = { width: 390, height: 844 };

/** Starts a browser with one page. */
export async function open() {
  const browser = await chromium.launch({
    executablePath: process.env.CONSOLE_BROWSER, args: ['--disable-gpu', '--disable-quic', '--no-first-run',
      '--disable-background-networking', '--disable-component-update', '--disable-sync'] });
  const context = await browser.newContext({ viewport: desktop, reducedMotion: 'reduce',
    ignoreHTTPSErrors: true });
  context.setDefaultTimeout(patience);
  const page = await context.newPage();
  if (process.env.CONSOLE_FILES) await context.route(/\/static\/\w+\//, unbuilt);
  page.wrong = [];
  page.asked = new Set();
  page.on('pageerror', e => page.wrong.push(e.stack));
  page.on('console', m => {
    // The browser logs every 4xx response as an error, but the console expects some of them.
    if (m.type() === 'error' && !m.text().startsWith('Failed to load resource')) page.wrong.push(m.text());
  });
  page.on('request', r => {
    page.asked.add(new URL(r.url()).pathname.replace(/^\/static\/\w+\//, ''));
    if (![home, process.env.CONSOLE_PROVIDER ?? home].some(site => r.url().startsWith(site))) page.wrong.push(`asks another host: ${r.url()}`);
  });
  return {
    browser,
    page,
    dialog: page.getByRole('dialog'),
    // A dismissed dialog is hidden at once, but it restores the focus only when it is removed, a frame later.
    dialogRemoved: () => page.locator('dialog').first().waitFor({ state: 'detached' }),
    /** Waits for the dialog's plan, types the confirmation if it asks for one, and presses a button with the keyboard. */
    async confirm(name) {
      const dialog = page.getByRole('dialog');
      await planned(page);
      const phrase = dialog.locator('.confirm b');
      if (await phrase.count()) await dialog.getByLabel('to confirm').fill(await phrase.textContent());
      await dialog.getByRole('button', { name, exact: true }).press('Enter');
    },
    heading: name => page.getByRole('heading', { level: 1, name, exact: true }),
    usable: async () => fail(await faults(page)),
  };
}

/** Waits until a dialog is open, and neither loads a plan nor applies one. */
export const planned = page => page.locator('dialog[open]:not(:has([aria-disabled=true]))').waitFor();

/** Throws an error that lists the problems, if there are any. */
function fail(problems) {
  if (problems.length) throw new Error(problems.join('\n'));
}

/**
 * Runs the stories in order, prints one line of JSON for each, and closes the browser.
 * A story fails if it throws or if the page logs an error.
 * @param {Record<string, () => Promise<string|void>>} stories by name; a returned text is logged
 */
export async function run(page, stories) {
  for (const [story, test] of Object.entries(stories)) {
    if (!story.match(process.env.CONSOLE_STORY ?? '')) continue;
    const started = Date.now();
    const result = { story };
    try {
      result.log = await test();
      fail(page.wrong.splice(0));
    } catch (e) {
      const shown = await page.evaluate(() => document.querySelector('main')?.innerText.replace(/\s+/g, ' ').slice(0, 800)).catch(String);
      result.error = [e.stack, ...page.wrong.splice(0), `The page shows: ${shown}`].join('\n');
      await screenshot(page, `failed ${story}`).catch(() => {});
      await page.keyboard.press('Escape'); // an open dialog would also fail the next story
    }
    console.log(JSON.stringify({ ...result, ms: Date.now() - started }));
  }
  fs.appendFileSync(process.env.CONSOLE_LOADED, [...page.asked, ''].join('\n'));
  await page.context().browser().close();
}

/** Logs in with the login form, ending any earlier session. */
export async function login(page, username = 'guest', password = 'guest') {
  await page.context().clearCookies();
  await page.goto(home);
  await page.locator('input[name=username]').fill(username);
  await page.locator('input[name=password]').fill(password);
  await page.keyboard.press('Enter');
  await page.locator('main[aria-busy=false]').waitFor();
}

/** Opens an address such as '#/queues', and checks it as checkView does. */
export async function checkPage(page, fragment) {
  await go(page, fragment);
  const problem = page.locator('main > .empty:has(a[href="#/"])');
  if (await problem.count()) throw new Error(`${fragment}: ${await problem.textContent()}`);
  await checkView(page, fragment);
}

/**
 * Checks the current page or open dialog: accessibility in both themes, that Tab reaches
 * every control, and that nothing overflows horizontally at 1,280 and 390 pixels.
 * @param {string} name identifies the view in errors and in the names of screenshots
 * @param {{ tablesFit?: boolean }} [options] with tablesFit, no table may need to be scrolled sideways
 */
export async function checkView(page, name, { tablesFit = false } = {}) {
  if (await page.locator('dialog[open]').count()) await planned(page);
  const problems = await faults(page);
  await page.emulateMedia({ colorScheme: 'dark' });
  problems.push(...await faults(page, ['color-contrast']));
  problems.push(...(await unreachable(page)).map(e => `Tab does not reach ${e}`));
  for (const size of [phone, desktop]) {
    await page.setViewportSize(size);
    const overflow = await page.evaluate(boxes => Math.max(...[...document.querySelectorAll(boxes)].map(e => e.scrollWidth - e.clientWidth)),
      tablesFit ? 'html, dialog[open], .scroll' : 'html, dialog[open]');
    if (overflow > 0) problems.push(`overflows a width of ${size.width} by ${overflow} pixels`);
    for (const colorScheme of process.env.CONSOLE_SCREENSHOTS ? ['dark', 'light'] : []) {
      await page.emulateMedia({ colorScheme });
      await screenshot(page, `${name} ${size.width} ${colorScheme}`);
    }
  }
  await page.emulateMedia({ colorScheme: 'light' });
  fail(problems.map(problem => `${name}: ${problem}`));
}

/** Saves a screenshot if CONSOLE_SCREENSHOTS is set. */
async function screenshot(page, name) {
  const directory = process.env.CONSOLE_SCREENSHOTS;
  if (!directory) return;
  const file = name.replace(/\W+/g, ' ').trim().replaceAll(' ', '-');
  const fullPage = !await page.locator('dialog[open]').count();
  await page.screenshot({ path: `${directory}/${file}.png`, fullPage });
}

/** Takes the console's files from a directory instead of the program, to write pages without building it. */
function unbuilt(route) {
  const name = new URL(route.request().url()).pathname.replace(/^.*?\/static\/\w+\//, '');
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
  // The details of passed checks are large, so axe omits them, and only the messages leave the page.
  return page.evaluate(async only => {
    const { violations } = await window.axe.run(document, { resultTypes: ['violations'], ...only && { runOnly: only } });
    return violations.flatMap(v => v.nodes.map(n => `${v.id}: ${n.target} ${n.failureSummary}`));
  }, rules);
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
    const scope = document.querySelector('dialog[open]') ?? document;
    window.controls = () => [...scope.querySelectorAll('a, button, input, select, textarea, summary')]
      .filter(e => e.checkVisibility() && !e.disabled);
    return window.controls().reduce((n, e) => n + (e.type === 'datetime-local' ? 8 : 1), 0); // each part is a stop
  });
  for (let i = 0; i < all + 5; i++) await page.keyboard.press('Tab');
  return page.evaluate(() => window.controls().filter(e => !window.seen.has(e)).map(e => e.outerHTML.slice(0, 200)));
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
