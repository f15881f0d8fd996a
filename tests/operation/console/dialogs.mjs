// Submits every dialog unchanged, with each field empty, with an existing name and twice, and checks through the API that
// the cluster changes only as the dialog's plan has stated. dialogtable.mjs describes how to open each dialog.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, checkView, go, login, open, planned, run } from './browser.mjs';
import { dialogs } from './dialogtable.mjs';

const { page, dialog, dialogRemoved } = await open();
const sources = new URL('../../../internal/admin/console/static/', import.meta.url);
const field = name => dialog.locator(`[name="${name}"]`);

/** The places in the console's code that have opened a dialog, as FILE:LINE. */
const opened = new Set();
await page.exposeFunction('dialogOpened', stack => {
  const frames = [...stack.matchAll(/\/static\/\w+\/([\w/]+\.js:\d+)/g)].map(match => match[1]);
  opened.add(frames.find(frame => !frame.startsWith('dialog.js')));
});
await page.addInitScript(() => {
  const { showModal } = HTMLDialogElement.prototype;
  HTMLDialogElement.prototype.showModal = function record() {
    window.dialogOpened(new Error().stack);
    showModal.call(this);
  };
});

/** The requests that may have changed something. */
const sent = [];
page.on('request', r => {
  if (r.method() !== 'GET' && !/\/api\/(trine\/plan\/|login)|\/inspect\?/.test(r.url())) sent.push(`${r.method()} ${r.url()} ${r.postData()}`);
});

const identityKeys = ['vhost', 'component', 'name', 'user', 'source', 'destination', 'routing_key', 'operation', 'with', 'topics'];

/** Returns the definitions, replication settings, shares and message counts, as entries by their identities. */
async function snapshot(object) {
  const [definitions, streams, shares, brokers] = await Promise.all(['definitions', 'streams', 'shared', 'rocketmq/brokers']
    .map(path => api('GET', 'trine/v1/' + path)));
  const sections = {
    ...definitions,
    shares: shares.map(s => ({ name: s.name, with: s.with })),
    users: definitions.users.map(({ keys, password_hash: hash, ...user }) => ({ ...user, password: JSON.stringify([hash, keys]) })),
    brokers: brokers.items.map(b => ({ name: b.name, mode: b.mode, ...Object.fromEntries(b.settings.map(s => [s.name, s.value])) })),
    queues: (definitions.queues ?? []).filter(q => !q.name.includes('drill')),
    replication: streams.filter(s => s.display_name.startsWith(object))
      .map(s => ({ name: s.display_name.split('/')[0], vhost: s.vhost, mode: s.mode, replicas: s.copies, 'minimum in sync': s.min_in_sync })),
  };
  const entries = new Map();
  for (const [section, list] of Object.entries(sections)) {
    for (const entry of Array.isArray(list) ? list : [{ name: section, value: list }]) {
      entries.set(JSON.stringify([section, ...identityKeys.map(key => entry[key])]), entry);
    }
  }
  const messages = new Map(streams.filter(s => s.queue_state && s.display_name.startsWith(object)).map(s => [s.display_name, s.queue_state.ready]));
  return { entries, messages };
}

/** Returns the names and values of all fields of an entry, including nested ones. */
const leaves = (value, name) => (value && typeof value === 'object' && !Array.isArray(value)
  ? Object.entries(value).flatMap(([key, inner]) => leaves(inner, key)) : [[name, JSON.stringify(value)]]);

/** Lists what has changed between two snapshots, and whether the text of the plan states it. */
function differences(before, after, plan) {
  const found = [];
  for (const key of new Set([...before.entries.keys(), ...after.entries.keys()])) {
    const [old, now] = [before.entries.get(key), after.entries.get(key)];
    const named = identityKeys.some(k => plan.includes(`"${(now ?? old)[k]}"`));
    if (!old || !now) {
      found.push({ what: `${now ? 'added' : 'removed'} ${key}`, stated: named });
      continue;
    }
    const [was, is] = [old, now].map(entry => new Map(leaves(entry)));
    for (const name of new Set([...was.keys(), ...is.keys()]).values().filter(n => was.get(n) !== is.get(n))) {
      found.push({ what: `${key} ${name}: ${was.get(name)} to ${is.get(name)}`, stated: named && plan.includes(name) });
    }
  }
  const total = ({ messages }) => messages.values().reduce((sum, n) => sum + n, 0);
  const lost = total(before) - total(after);
  if (lost > 0) found.push({ what: `lost ${lost} messages`, stated: plan.includes(`Deletes ${lost} message`) });
  return found;
}

async function openDialog(spec, name) {
  await go(page, '#/nothing'); // so that the page loads the new objects
  await go(page, spec.at.replaceAll('$', name));
  if (typeof spec.open === 'function') {
    await spec.open(page, name);
  } else {
    const label = typeof spec.open === 'string' ? spec.open.replaceAll('$', name) : spec.open;
    const options = { name: label, exact: true, includeHidden: true };
    const control = page.getByRole('button', options).or(page.locator('main').getByRole('link', options)).first();
    await control.evaluate(element => element.closest('details')?.setAttribute('open', ''));
    await control.click({ trial: true }); // waits until it is enabled
    await control.press('Enter');
  }
  await planned(page);
  await dialog.evaluate(element => element.querySelectorAll('details').forEach(details => details.setAttribute('open', '')));
}

async function fill(values, name) {
  for (const [key, value] of Object.entries(values ?? {})) {
    const kind = await field(key).evaluate(element => element.type);
    if (kind === 'checkbox') await field(key).setChecked(value);
    else if (kind === 'select-one') await field(key).selectOption(value);
    else await field(key).fill(value.replaceAll('$', name));
  }
}

/** Submits the dialog if it can be, closes it, and returns the text of the plan that it showed. */
async function submit(times) {
  await planned(page);
  const phrase = dialog.locator('.confirm b');
  if (await phrase.count()) await dialog.getByLabel('to confirm').fill(await phrase.textContent());
  const { plan, error } = await dialog.evaluate((element, n) => {
    const shown = { plan: element.querySelector('.plan')?.textContent ?? '', error: element.querySelector('[role=alert]').textContent };
    const button = element.querySelector('footer button:not([type=button])');
    for (let i = 0; i < n; i++) button?.click();
    return shown;
  }, times);
  await page.waitForFunction(() => !document.querySelector('dialog [aria-disabled=true]'));
  const failure = await page.evaluate(() => document.querySelector('dialog [role=alert]')?.textContent);
  if (await dialog.count()) await page.keyboard.press('Escape');
  await dialogRemoved();
  return { plan, error: error || failure };
}

let objects = 0;
const latestName = () => `d${String(objects).padStart(3, '0')}`;

/** Creates the objects that a dialog needs, and returns their name. */
async function prepare(spec) {
  objects++;
  await spec.setup?.(latestName(), page);
  return latestName();
}

/** Opens a dialog, lets `edit` change its fields, submits it, and fails if anything changes that it has not stated. */
async function trial(spec, name, what, edit, times = 1) {
  await openDialog(spec, name);
  await edit();
  const before = await snapshot(name);
  sent.length = 0;
  const { plan, error } = await submit(times);
  const changes = differences(before, await snapshot(name), plan);
  assert.deepEqual(changes.filter(c => !c.stated).map(c => c.what), [], `${what}: changes that this plan does not state: ${plan}`);
  assert.deepEqual(sent, [...new Set(sent)], `${what}: a request was sent twice`);
  if (!spec.unplanned && !plan) assert.deepEqual(sent, [], `${what}: a request was sent without a plan`);
  assert.doesNotMatch(error ?? '', /<<|&lt;|undefined|NaN|is not a function|_not_|amqp\/q\/|gate\/|returned 40/, what);
  return { changes: changes.map(c => c.what), error, requests: sent.length };
}

async function exercise(title, spec) {
  let name = await prepare(spec);
  const renewAfter = async result => {
    if (!result.requests) return;
    await spec.undo?.(name);
    name = await prepare(spec);
  };
  let filled = [];
  if (spec.values) {
    const result = await trial(spec, name, 'unchanged', async () => {});
    if (spec.undo) assert.equal(result.error || '', '', 'unchanged');
    assert.deepEqual(result.changes, [], 'unchanged');
    await renewAfter(result);
    await openDialog(spec, name);
    await fill(spec.values, name);
    filled = await dialog.locator('.fields :is(input:not([type=checkbox]), textarea)[name]').evaluateAll(all => all.filter(e => e.value).map(e => e.name));
    await checkView(page, `dialog ${title}`);
    await page.keyboard.press('Escape');
    await dialogRemoved();
  }
  for (const empty of filled) await renewAfter(await trial(spec, name, `empty ${empty}`, () => fill({ ...spec.values, [empty]: '' }, name)));
  const result = await trial(spec, name, 'twice', () => (spec.values ? fill(spec.values, name) : checkView(page, `dialog ${title}`)), 2);
  assert.equal(result.error || '', '', 'twice');
  if (!spec.unplanned && !spec.mayBeIdle) assert.ok(result.requests, 'the valid values were not applied');
  await spec.undo?.(name);
  if (spec.existing) {
    const again = await trial(spec, name, 'existing name', () => fill({ ...spec.values, ...spec.existing }, name));
    assert.deepEqual(again.changes, [], 'existing name');
    assert.match(again.error, /already exists|exists already/);
  }
}

/** Returns the places in the console's code that open a dialog. */
const callSites = () => fs.globSync('{,pages/}*.js', { cwd: sources }).flatMap(file => {
  const text = fs.readFileSync(new URL(file, sources), 'utf8');
  const name = /import \{[^}]*\bask(?: as (\w+))?\b[^}]*\} from '[./]+dialog\.js'/.exec(text);
  const call = name && new RegExp(`(?<![.\\w])${name[1] ?? 'ask'}\\(`);
  return text.split('\n').flatMap((line, i) => (call?.test(line) ? `${file}:${i + 1}` : []));
});

await login(page);
await run(page, {
  ...Object.fromEntries(Object.entries(dialogs).map(([title, spec]) =>
    [title, () => exercise(title, spec).finally(() => spec.cleanup?.(latestName(), page))])),
  async 'the table has every dialog'() {
    assert.ok(callSites().length > 40);
    assert.deepEqual(callSites().filter(site => !opened.has(site)), [], 'add these dialogs to dialogtable.mjs');
  },
});
