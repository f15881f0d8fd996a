// The search over all names, which "/" opens.
import { html, render, nothing } from './lit/lit-html.js';
import { get, maybe } from './api.js';
import { ask, rabbit, to, toClient, toGroup, toObject } from './route.js';
import { label } from './parts.js';

const shown = 8; // of each kind

/** What one may look for, with the words that users of RabbitMQ, Kafka and RocketMQ have for it, and the tag that it needs. */
const all = [
  ['Overview', '#/', 'home dashboard health status'],
  ['Growing queues', '#/queues?sort=-change', 'lagging slow consumers backlog ready unacked messages accumulation'],
  ['Queues and topics', '#/queues', 'streams destinations partitions messages browse get message create retention'],
  ['Exchanges', '#/exchanges', 'bindings routing keys'],
  ['Shared topics', '#/shared', 'sharing share unshare protocols bridge', 'monitoring'],
  ['Consumer groups by lag', '#/groups?sort=-lag', 'lagging consumers subscription groups offsets behind delay diff consumerprogress kafka-consumer-groups reset'],
  ['Transactions', '#/transactions', 'open hanging abort blocked read_committed lso half messages kafka-transactions'],
  ['Connected clients', '#/connections', 'connections producers consumers sessions'],
  ['Channels', '#/channels', 'prefetch qos confirms unconfirmed'],
  ['MQTT sessions', '#/sessions', 'devices client id offline persistent subscriptions will', 'monitoring'],
  ['Retained MQTT messages', '#/retained', 'retain topics last value'],
  ['Rejected requests', '#/events', 'access refused denied login errors authentication authorization failed sasl permission log', 'monitoring'],
  ['Lagging replicas', '#/nodes', 'copies under-replicated partitions urp isr out of sync mirrors unsynchronised unsynchronized slaves fall behind followers copy', 'monitoring'],
  ['Durability', '#/durability', 'replication offline unavailable leaderless quorum critical at risk promises failure drills', 'monitoring'],
  ['Nodes', '#/nodes', 'brokers cluster members controller nameserver disk memory alarms', 'monitoring'],
  ['RocketMQ brokers', '#/brokers', 'replication mode master slave dledger brokerrole flushdisktype updatebrokerconfig', 'monitoring'],
  ['Users', '#/users', 'accounts passwords credentials permissions scram', 'administrator'],
  ['Access rules', '#/acls', 'acls permissions authorization allow deny grant principals createacl', 'monitoring'],
  ['Virtual hosts', '#/vhosts', 'vhosts permissions'],
  ['Policies', '#/policies', 'ha ttl dead letter limits operator policies retention'],
  ['Shovels', '#/shovels', 'move forward messages remote broker', 'transfers'],
  ['Federation', '#/federation', 'upstreams links federated exchanges queues', 'transfers'],
  ['Links', '#/links', 'standby primary site failover switch promote migration cutover mirrormaker', 'monitoring'],
  ['Limits', '#/limits', 'quotas max-connections', 'administrator'],
  ['Definitions', '#/definitions', 'export import download upload', 'administrator'],
  ['Backups', '#/backups', 'back up restore snapshot download upload disaster recovery', 'administrator'],
  ['Audit log', '#/audit', 'who changed deleted history trail compliance', 'administrator'],
];

const pages = may => all.filter(([, , , tag]) => !tag || may(tag));

/** Every word that was typed begins one of a place's. */
function fits([name, , words], text) {
  const known = `${name} ${words}`.toLowerCase().split(/[ -]/);
  return text.toLowerCase().split(/[ -]+/).every(typed => known.some(word => word.startsWith(typed)));
}

const inHost = (kind, { vhost }) => (vhost && vhost !== '/' ? `${kind}, ${vhost}` : kind);

/**
 * Returns the lists to search. Each has its path, a function that returns an item's name, kind and address, and the tag
 * that it requires. The server filters the paged lists, and the browser the short ones.
 * @param {string} text
 * @returns {[string, (item: any) => string[], string?][]}
 */
function sources(text) {
  const q = ask({ name: text, page_size: shown });
  return [
    [`trine/v1/objects${q}&shared=true`, o => [o.name, inHost(o.type, o), toObject(o)]],
    ['trine/v1/groups' + q, g => [g.name, 'group', toGroup(g)]],
    [`trine/v1/clients${q}&merge=true`, c => [c.name || c.address, 'client', toClient(c)]],
    ['exchanges' + rabbit({ name: text }, { page_size: shown, disable_stats: true }), e => [e.name, inHost('exchange', e), to('exchanges', e.vhost, e.name)]],
    ['vhosts?columns=name', v => [v.name, 'virtual host', to('vhosts', v.name)]],
    ['policies', p => [p.name, inHost('policy', p), to('policies', p.vhost, p.name)]],
    ['operator-policies', p => [p.name, inHost('operator policy', p), to('policies')]],
    ['users?columns=name', u => [u.name, 'user', to('users', u.name)], 'administrator'],
    ['shovels', s => [s.name, inHost('shovel', s), to('shovels')], 'transfers'],
    ['parameters/federation-upstream', u => [u.name, inHost('federation upstream', u), to('federation')], 'policymaker'],
    ['trine/v1/links', l => [l.name, 'link', to('links', l.name)], 'monitoring'],
    ['trine/v1/mqtt/sessions' + q, s => [s.client_id, inHost('MQTT session', s), to('sessions', { name: s.client_id })], 'monitoring'],
    ['trine/v1/nodes?brief=true', n => [`Node ${n.node}`, 'node', to('nodes', n.node)], 'monitoring'],
  ];
}

/** Returns the results, and the first error. In an outage, the lists that are available still have results. */
async function find(text, signal, may) {
  let wrong = '';
  const lists = await Promise.all(sources(text).filter(([, , tag]) => !tag || may(tag)).map(async ([path, describe]) => {
    const list = await maybe(get(path, signal)).catch(error => { wrong ||= `Some results are missing: ${error.message}`; });
    const results = (list?.items ?? list ?? []).map(describe);
    return list?.page ? results : results.filter(([name]) => name.toLowerCase().includes(text.toLowerCase())).slice(0, shown);
  }));
  const named = lists.flat();
  const known = pages(may).filter(p => fits(p, text));
  const byName = ([name]) => fits([name, '', ''], text);
  const places = [...known.filter(byName), ...known.filter(p => !byName(p))]; // those that are called so come first
  const same = ([name]) => name.toLowerCase() === text.toLowerCase();
  return { wrong, found: [...named.filter(same), ...places.map(asPage), ...named.filter(n => !same(n))] };
}

const asPage = ([name, href]) => [name, 'page', href];

export function search(may) {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  const now = { text: '', found: pages(may).map(asPage), at: 0, wrong: '' };
  let late, asked;
  let outdated = false; // the results are those of an earlier text
  let enterPending = false; // Enter was pressed while they were outdated
  const type = e => {
    now.text = e.target.value.trim();
    outdated = true;
    enterPending = false;
    clearTimeout(late);
    asked?.abort();
    late = setTimeout(async () => {
      asked = new AbortController();
      const { signal } = asked;
      const result = now.text ? await find(now.text, signal, may) : { wrong: '', found: pages(may).map(asPage) };
      if (signal.aborted) return;
      Object.assign(now, result, { at: 0 });
      outdated = false;
      draw();
      if (enterPending && dialog.open && now.found.length && !now.wrong) open(now.found[0][2]);
    }, 120);
  };
  const key = e => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step) {
      e.preventDefault();
      now.at = Math.max(0, Math.min(now.found.length - 1, now.at + step));
      draw();
      dialog.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest' });
    } else if (e.key === 'Enter' && outdated) {
      enterPending = true;
    } else if (e.key === 'Enter' && now.found[now.at]) {
      e.preventDefault();
      open(now.found[now.at][2]);
    }
  };
  const open = href => { dialog.close(); location.hash = href; };
  const draw = () => render(html`
    <input type="text" role="combobox" aria-label="Search" aria-expanded=${now.found.length > 0} aria-controls="found"
      aria-activedescendant=${now.found.length ? 'found-' + now.at : nothing} placeholder="Search for any object or page"
      autocomplete="off" spellcheck="false" @input=${type} @keydown=${key}>
    <ul id="found" role="listbox" aria-label="Search results">${now.found.map(([name, kind, href], i) => html`
      <li id=${'found-' + i} role="option" aria-selected=${i === now.at} @click=${() => open(href)}><span>${name}</span>${label(kind)}</li>`)}
    </ul>
    <p class="quiet" role="status">${now.wrong || (now.text && !now.found.length ? 'No results.' : '')}</p>`, dialog);
  dialog.className = 'search';
  dialog.setAttribute('aria-label', 'Search');
  dialog.addEventListener('close', () => { clearTimeout(late); asked?.abort(); dialog.remove(); });
  dialog.addEventListener('click', e => { if (e.target === dialog) dialog.close(); });
  draw();
  dialog.showModal();
}
