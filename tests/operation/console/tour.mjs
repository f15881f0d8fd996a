// Each kind of user visits every page, after TOUR_NODES_DOWN nodes have failed. tour_test.go creates two teams.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, checkView, cluster, go, login, open, run, until } from './browser.mjs';

const { page, dialog, dialogRemoved } = await open();
const down = Number(process.env.TOUR_NODES_DOWN);
const [ours, theirs] = ['ours', 'theirs'].map(team => team + process.env.TOUR_SUFFIX);

if (down) {
  cluster('kill', 4 - down);
  await until('the failure is noticed', async () => (await api('GET', 'trine/v1/nodes?brief=true')).some(n => n.state === (down === 1 ? 'dead' : 'alone')));
}

/** What each user may do. "team" has all permissions for its objects, and the others except the administrator have none. */
const users = {
  administrator: { login: ['guest', 'guest'], may: ['administrator', 'monitoring', 'transfers', 'team', 'messages'] },
  monitoring: { login: ['ours-monitoring', 'secret'], may: ['monitoring', 'transfers', 'team'] },
  policymaker: { login: ['ours-policymaker', 'secret'], may: ['transfers'] },
  management: { login: ['ours-management', 'secret'], may: [] },
  team: { login: [ours, 'secret'], may: ['team', 'messages'] },
};

/** Returns the addresses of a team's objects, each with what a user needs to see them in its own team. */
async function pagesOf(name) {
  const { items } = await api('GET', `trine/v1/clients?fresh=true&protocol=amqp/1.0&user=${name}`);
  const [{ node, id, address, server }] = items;
  return [[`queues/${name}/${name}`], [`exchanges/${name}/${name}`], [`vhosts/${name}`], [`policies/${name}/${name}`],
    [`topics/${name}`, 'team'], [`groups/${name}`, 'team'], [`clients/${node}/${id}`, 'team'],
    [`channels/${encodeURIComponent(`${address} -> ${server}`)}`, 'team'], [`users/${name}`, 'administrator']];
}

const foreignPages = await pagesOf(theirs);
const pages = [
  ...['', 'queues', 'topics', 'exchanges', 'groups', 'transactions', 'connections', 'clients', 'channels', 'retained', 'vhosts', 'policies',
    'limits'].map(address => [address]),
  ...['shovels', 'federation'].map(address => [address, 'transfers']),
  ...['shared', 'sessions', 'events', 'durability', 'nodes', 'nodes/1', 'nodes/3', 'brokers', 'brokers/broker-1', 'acls', 'links',
    'links/theirs-link'].map(address => [address, 'monitoring']),
  ...['users', 'definitions', 'backups', 'audit'].map(address => [address, 'administrator']),
  ...await pagesOf(ours),
  [`queues/${ours}/${ours}?view=messages`], [`topics/${ours}?view=messages`, 'team'], [`topics/${ours}?view=settings`, 'team'],
];

/** Matches what a script or the server prints by mistake. */
const rawText = /undefined|NaN|\[object |is not a function|Cannot read prop|<<|amqp\/q\/|context deadline|read cluster metadata|returned \d{3}|not_authori|Not_Authori/;

/** The requests that were refused. Each one is recorded as an event, which would alarm the administrators. */
const refused = [];
/** The requests of the current page. A slow response can arrive after its page was left. */
const requested = new Set();
page.on('request', request => requested.add(request));
page.on('response', response => {
  if ([401, 403].includes(response.status()) && requested.has(response.request())) refused.push(new URL(response.url()).pathname);
});

/** Without a majority, a node knows neither the groups that others coordinate, nor whether something that it lacks exists. */
const isExplained = error => down === 2 && /^The cluster cannot provide this page now/.test(error);

/** Opens a page, and returns its text, its error if it shows nothing else, and the addresses of its links. */
async function visit(address) {
  await go(page, '#/' + address);
  return page.evaluate(() => ({
    text: document.body.innerText,
    error: document.querySelector('main > .empty:has(> a[href="#/"]) > p')?.textContent,
    links: [...document.querySelectorAll('a[href^="#/"]')].map(a => a.getAttribute('href').slice(2)),
  }));
}

/** Returns the faults of one page. */
async function inspect({ may }, address, needs) {
  const allowed = tag => !tag || may.includes(tag);
  refused.length = 0;
  requested.clear();
  const { text, error, links } = await visit(address);
  const faults = [rawText.exec(text)?.[0]];
  const expected = allowed(needs) ? address.startsWith('groups/') && isExplained(error) : /do not have permission/.test(error) || isExplained(error);
  if (error && !expected) faults.push(error);
  if (down < 2 && text.includes('View the outage')) faults.push('it reports an outage');
  const readsMessages = address === 'retained' || address.endsWith('view=messages');
  if (allowed(needs) && (!readsMessages || may.includes('messages'))) faults.push(...refused.map(path => `${path} is refused`));
  if (!allowed('monitoring')) faults.push(/theirs.*/.exec(address.includes('theirs') ? '' : text)?.[0]);
  const forbidden = links.filter(link => link !== address && pages.some(([other, tag]) => link.split('?')[0] === other && !allowed(tag)));
  if (forbidden.length && allowed(needs)) faults.push(`links to ${[...new Set(forbidden)]}`);
  return faults.filter(Boolean).map(fault => `#/${address}: ${fault}`);
}

async function tour(user) {
  await login(page, ...user.login);
  const faults = [];
  const slow = [];
  for (const [address, needs] of pages) {
    const began = Date.now();
    faults.push(...await inspect(user, address, needs));
    if (Date.now() - began > 2000) slow.push(`#/${address} ${Date.now() - began} ms`);
  }
  for (const [address] of user.may.includes('monitoring') ? [] : foreignPages) {
    const { error } = await visit(address);
    if (!/do not have permission/.test(error) && !isExplained(error)) faults.push(`#/${address} of the other team: ${error ?? 'it is shown'}`);
  }
  await page.keyboard.press('/');
  await page.keyboard.type('rs_order');
  await dialog.getByRole('option', { name: ours }).first().waitFor();
  const found = await dialog.innerText();
  if (found.includes('theirs') !== user.may.includes('monitoring') || rawText.test(found)) faults.push(`the search shows ${found}`);
  await page.keyboard.press('Escape');
  await dialogRemoved();
  assert.deepEqual(faults.map(fault => fault.replaceAll(process.env.TOUR_SUFFIX, '…')), []);
  return slow.join(', ').replaceAll(process.env.TOUR_SUFFIX, '…');
}

await run(page, {
  ...Object.fromEntries(Object.entries(users).map(([name, user]) => [`${name} visits every page`, () => tour(user)])),

  async 'long names fit every page, on a desktop and on a phone'() {
    await login(page);
    const faults = [];
    for (const [address] of pages) {
      await go(page, '#/' + address);
      await checkView(page, `tour ${address.replaceAll(process.env.TOUR_SUFFIX, '')}`, { tablesFit: true }).catch(e => faults.push(e.message));
    }
    await login(page, ...users.team.login);
    await checkView(page, 'tour team').catch(e => faults.push(e.message));
    assert.deepEqual(faults, []);
  },

  async 'the tour omits no page'() {
    const source = fs.readFileSync(new URL('../../../internal/admin/console/static/main.js', import.meta.url), 'utf8');
    const places = [.../const places = \{(.*?)\};/s.exec(source)[1].matchAll(/(\w+|''): \[(.*?)\]/g)];
    const required = places.flatMap(([, name, modules]) => [name.replace("''", ''), ...modules.includes(',') ? [name + '/'] : []]);
    const visited = pages.map(([address]) => /^\w*\/?/.exec(address)[0]);
    assert.ok(required.length > 30);
    assert.deepEqual(required.filter(place => !visited.includes(place)), []);
  },
});
