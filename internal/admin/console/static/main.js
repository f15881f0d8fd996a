/*
 * The console. These are plain modules: a browser loads them as they are.
 *
 * One file in pages/ is one page. It exports
 *
 *   title   'Nodes', or a function of the route
 *   load    (get, route, page) => a promise of all that is shown. It is asked for again every 5 s, while the tab
 *           is seen; get('trine/v1/nodes') asks the HTTP API. If it fails, what was there stays, greyed.
 *   view    (data, page) => html`…`, drawn after each load, and after page.draw()
 *
 * and `places` below says at which address it stands. What a page gets as `page`:
 *
 *   route        { page: 'queues', args: ['/', 'orders'], query: { sort: '-waiting' } }: route.js
 *   state        an object for what only the browser knows, such as what is ticked; gone with the address
 *   ask(query)   changes the query in the address and loads; undefined takes a key away
 *   draw()       draws again
 *   refresh()    loads now
 *   may(tag)     whether the user's tags let it do what 'monitoring', 'policymaker' or 'administrator' may:
 *                what a user may not do is not drawn; 'transfers' is the right to see shovels and federation links
 *   me           who is logged in: { name, tags }
 *   changes      counts the changes that dialogs have made, for a page that loads something only once
 *   act(fn, said)  runs a change, reports `said` or the error, and loads
 *
 * Tables come from table.js, questions and forms from dialog.js, figures and labels from parts.js, lines over time
 * from chart.js, numbers and times as text from text.js. Colours and measures are variables in style.css.
 */
import { render } from './lit/lit-html.js';
import * as api from './api.js';
import { report } from './dialog.js';
import { frame } from './frame.js';
import { listen } from './keys.js';
import { login } from './login.js';
import { ask, parse, to } from './route.js';
import { search } from './search.js';
import { identify, takeLogoutError } from './session.js';

/** Which file shows an address: of a list, and of one thing in it. */
const places = {
  '': ['overview'], queues: ['objects', 'object'], topics: ['objects', 'object'], exchanges: ['exchanges', 'exchange'],
  groups: ['groups', 'group'], connections: ['clients'], clients: ['clients', 'client'], events: ['refused'], durability: ['durability'],
  transactions: ['transactions'], brokers: ['brokers', 'brokers'], shared: ['sharing'], channels: ['channels', 'connection'],
  nodes: ['nodes', 'node'], users: ['users', 'user'], acls: ['acls'], vhosts: ['vhosts', 'vhost'],
  policies: ['policies', 'policy'], limits: ['limits'], definitions: ['definitions'], backups: ['backups'], audit: ['audit'],
  shovels: ['shovels'], federation: ['federation'], links: ['links', 'link'], sessions: ['sessions'], retained: ['retained'],
};

const every = 5_000;
const app = { me: undefined, asked: false, cluster: '', others: [], page: undefined, role: undefined };
let timer;

const draw = () => {
  const { page } = app;
  if (!app.asked) return;
  const focused = document.activeElement?.closest('main *');
  render(app.me ? frame(app) : login(app, begin), document.body);
  // Without this, the keyboard would start from the top after a row, a button or the heading of a loading page has gone.
  if (focused && (!focused.isConnected || focused.disabled)) focusHeading();
  const name = app.me && page?.title;
  document.title = [name, app.cluster || 'Trine'].filter(Boolean).join(' · ');
};

const focusHeading = () => document.querySelector('main h1')?.focus({ preventScroll: true });

/** Makes the page of an address; the same one if only the query is another. */
async function show() {
  const route = parse(location.hash);
  const before = app.page;
  const same = before && before.route.page === route.page && before.route.args.join('/') === route.args.join('/');
  before?.gone.abort();
  const page = app.page = { route, address: location.hash, state: same ? before.state : {}, data: same ? before.data : undefined,
    at: same ? before.at : undefined, module: same ? before.module : undefined, gone: new AbortController(), changes: 0, draw, may,
    get me() { return app.me; },
    refresh: () => load(page), ask: (query, quietly) => change(page, query, quietly), act: (fn, said) => act(page, fn, said) };
  const name = places[route.page]?.[route.args.length ? 1 : 0];
  try {
    if (!name) throw new api.Refusal(404, 'Page not found.');
    page.module ??= await import(`./pages/${name}.js`);
    page.title = typeof page.module.title === 'function' ? page.module.title(route) : page.module.title;
  } catch (problem) {
    page.problem = problem;
    page.complete = true;
  }
  await known; // pages ask for what the user may see
  if (page !== app.page) return;
  const loaded = app.me && page.module && !page.loading && load(page); // asks before it draws
  draw();
  reveal();
  if (!same && before && app.me) {
    scrollTo(0, 0);
    focusHeading();
  }
  await loaded;
}

/** Narrow windows have no room for all screens and tabs: shows those where one is. */
function reveal() {
  for (const here of document.querySelectorAll('nav [aria-current]')) {
    const [nav, { left, right }] = [here.parentElement, here.getBoundingClientRect()];
    const room = nav.getBoundingClientRect();
    nav.scrollLeft += Math.max(0, right - room.right) - Math.max(0, room.left - left);
  }
}

function change({ state }, query, quietly) {
  if (state !== app.page.state) return; // a filter's timer can fire after the user has left its page
  const { route } = app.page; // or after the user has sorted its list
  const address = to(route.page, ...route.args) + ask({ ...route.query, ...query });
  history[quietly ? 'replaceState' : 'pushState'](null, '', address);
  show();
}

/** Loads a page's data, one request after the other. */
async function load(page) {
  if (!page.module) return; // the previous page's timer can fire while this one is being imported
  if (page !== app.page) return; // an action can finish after the user has left its page
  if (!app.me) return;
  if (page.loading) { page.again = true; return; }
  clearTimeout(timer);
  page.loading = true;
  const fresh = !page.complete;
  try {
    const { signal } = page.gone;
    page.data = await page.module.load(path => api.get(path, signal), page.route, page);
    page.at = Date.now();
    page.problem = undefined;
    page.complete = true; // what is shown is of this address
  } catch (problem) {
    if (page.gone.signal.aborted) return;
    page.problem = problem;
    page.complete = true;
    if ([403, 404].includes(problem.status)) page.data = undefined; // it is deleted, or the user may no longer see it
    if (problem.status === 401) {
      app.wrong = 'Your session has ended. Log in again to continue.';
      switchUser(undefined);
      return;
    }
  }
  page.loading = false;
  if (page !== app.page) return;
  draw();
  if (fresh) reveal();
  if (app.me) { loadRole(); checkUser(); }
  if (page.again) { page.again = false; load(page); } else wait();
}

/** Discards everything that the previous user has loaded or typed, and shows the page to another user or to none. */
function switchUser(me) {
  clearTimeout(timer);
  app.page.gone.abort();
  for (const dialog of document.querySelectorAll('dialog')) dialog.close();
  report('');
  Object.assign(app, { me, page: undefined, cluster: '', others: [], role: undefined });
  show();
  begin(me);
}

/** Notices a change of the user's tags, and a login in another tab, which replaces the session of all tabs. */
async function checkUser() {
  const { me } = app;
  const now = await api.get('whoami').catch(() => me);
  const identity = user => JSON.stringify([user.name, user.tags, user.is_internal_user]);
  if (me === app.me && identity(now) !== identity(me)) switchUser(now);
}

/** Learns whether the cluster is a standby or fenced, for the banner on every page. */
async function loadRole() {
  const role = await api.get('trine/v1/role').catch(() => app.role);
  if (role?.text === app.role?.text) return;
  app.role = role;
  draw();
}

function wait() {
  clearTimeout(timer);
  if (app.me && !document.hidden) timer = setTimeout(() => load(app.page), every);
}

async function act(page, fn, said) {
  try {
    const answer = await fn();
    if (said) report(typeof said === 'function' ? said(answer) : said);
    return answer;
  } catch (problem) {
    report(problem.message, true);
    return undefined;
  } finally {
    load(page);
  }
}

/** What the tags of RabbitMQ allow. */
function may(what) {
  const tags = app.me?.tags ?? [];
  const enough = { monitoring: ['monitoring'], policymaker: ['policymaker'], transfers: ['monitoring', 'policymaker'],
    administrator: [] }[what];
  return tags.includes('administrator') || enough.some(tag => tags.includes(tag));
}

/**
 * Returns the URL of a node's console, preferably with this page's scheme, or '' if the node advertises no host.
 * @param {{ addresses?: Record<string, string> }} node
 */
function consoleURL({ addresses = {} }) {
  const schemes = [location.protocol.slice(0, -1), 'https', 'http'];
  const scheme = schemes.find(s => /^[^:]/.test(addresses[s] ?? ''));
  return scheme ? `${scheme}://${addresses[scheme]}` : '';
}

/** Once it is known who is there: what stands in the frame of every page. */
async function begin(me) {
  app.me = me;
  app.asked = true;
  const { page } = app;
  if (me && page?.module && !page.complete && !page.loading) load(page);
  draw();
  if (!me) return;
  const [cluster, nodes] = await Promise.all([api.maybe(api.get('cluster-name')), may('monitoring') ? api.maybe(api.get('trine/v1/nodes')) : []])
    .catch(() => []);
  if (me !== app.me) return;
  app.cluster = cluster?.name ?? '';
  app.others = (nodes ?? []).map(n => ({ ...n, consoleURL: consoleURL(n) })).filter(n => !n.self && n.consoleURL);
  draw();
}

addEventListener('hashchange', show);
addEventListener('trine-changed', () => { app.page.changes++; load(app.page); }); // from dialog.js
document.addEventListener('visibilitychange', () => {
  if (!document.hidden && app.me && app.page?.module) load(app.page); else clearTimeout(timer);
});
listen(() => search(may));
const known = identify().then(me => {
  Object.assign(app, { me, asked: true });
  setTimeout(begin, 0, me); // the page asks for its figures before anything is drawn
}, problem => {
  app.wrong = problem.status === 401 ? takeLogoutError() : problem.message;
  begin(undefined);
});
show();
