// What would be lost now? What each queue and topic survives, and what further failures would do.
import { html, nothing } from '../lit/lit-html.js';
import { maybe } from '../api.js';
import { filter, nothingYet, section } from '../parts.js';
import { ask as query, toObject } from '../route.js';
import { table } from '../table.js';
import { count, none, several } from '../text.js';
import { drills, lastDrill, startDrill } from './drills.js';
import { durability } from './objects.js';

export const title = 'Durability';

const shown = 5; // names in a sentence

export async function load(get, { query: q }, page) {
  const without = Object.keys(page.state.without ?? {}).filter(n => page.state.without[n]).join();
  const [list, overview, nodes, risk, tried] = await Promise.all([
    get('trine/v1/objects' + query({ sort: '-promise', state: q.state, name: q.name, page: q.page, protocol: q.protocol, vhost: q.vhost })),
    maybe(get('trine/v1/overview')), get('trine/v1/nodes'),
    without ? get('trine/v1/streams/risk' + query({ without })) : undefined, maybe(get('trine/v1/drills'))]);
  return { list, counts: overview?.counts, nodes, risk, tried: tried?.items ?? tried ?? [], without };
}

export function view({ list, counts, nodes, risk, tried }, page) {
  const { state } = page.route.query;
  const ask = page.state.drill !== page.route.query.drill && page.route.query.drill;
  if (ask) {
    page.state.drill = ask;
    const { protocol, vhost } = page.route.query;
    queueMicrotask(() => startDrill(page, { protocol, vhost, name: ask }));
  }
  return html`
    <div class="head"><h1 tabindex="-1">Durability</h1><p>What each queue and topic survives, computed from the replicas that are up to date.</p></div>
    ${nodes.length > 1 ? whatIf(nodes, risk, page) : nothing}
    ${drills(tried, page)}
    <div class="tools"><div class="buttons" role="group" aria-label="Which">${[['', 'All'], ['down', 'Down'], ['at_risk', 'At risk'],
      ...(counts?.unknown || state === 'unknown' ? [['unknown', 'Unknown']] : []), ['single', 'On one node'], ['ok', 'Survive a node']].map(([id, name]) =>
      html`<button type="button" aria-pressed=${(state ?? '') === id} @click=${() => page.ask({ state: id || undefined, page: undefined })}>${name}${
        counts && id ? html` <small>${count(counts[id])}</small>` : nothing}</button>`)}</div>${filter(page, 'name', 'Name')}</div>
    ${table(page, {
      caption: 'Durability', rows: list.items, list, key: o => [o.protocol, o.vhost, o.name].join('\n'),
      empty: nothingYet(page, 'name', html`<p>${state ? 'There is none in this state.' : 'There are no queues or topics yet.'}</p>`),
      columns: [
        { name: 'State', cell: o => durability(o.promise) },
        { name: 'Name', cell: o => html`<a href=${toObject(o)}>${o.name}</a> <small>${o.type}</small>` },
        { name: 'Replication', wide: true, cell: o => o.promise?.text },
        { name: 'If one more node fails', wide: true, cell: next },
        ...(tried.length || page.may('administrator') ? [{ name: 'Last drill', wide: true, cell: o => lastDrill(tried, o) }] : []),
        ...(page.may('administrator') ? [{ name: '', number: true, cell: o => (o.promise?.state === 'down' ? nothing
          : html`<button type="button" class="quiet" aria-label=${`Drill ${o.name}`} @click=${() => startDrill(page, o)}>Drill</button>`) }] : []),
      ],
    })}`;
}

function next({ promise: p }) {
  if (!p) return none;
  if (p.state === 'down') return p.waits_for?.length ? `waits for ${p.waits_for.map(n => `node ${n}`).join(', ')}` : 'is down';
  if (p.state === 'unknown') return 'unknown';
  if (p.survives) return 'goes on';
  return p.loses_nothing ? 'may stop, loses nothing' : 'may stop, and lose messages with the disk';
}

/** Nodes to tick, and what would stop without them. */
function whatIf(nodes, risk, page) {
  const ticked = page.state.without ??= {};
  const tick = n => e => { ticked[n.node] = e.target.checked; page.refresh(); };
  const zones = [...new Set(nodes.map(n => n.rack).filter(Boolean))];
  const inZone = zone => nodes.filter(n => n.rack === zone && n.alive);
  const tickZone = zone => e => { for (const n of inZone(zone)) ticked[n.node] = e.target.checked; page.refresh(); };
  const names = list => list.slice(0, shown).map((s, i) => html`${i ? ', ' : ''}<a href=${toObject(s)}>${s.name}</a>`);
  const more = n => (n > shown ? ` and ${count(n - shown)} more` : '');
  return section('If these nodes failed now', html`<div class="inside what-if">
    <div class="buttons">${nodes.map(n => html`<label class="check"><input type="checkbox" .checked=${!!ticked[n.node]} ?disabled=${!n.alive} @change=${tick(n)}>
      <span>node ${n.node}${n.alive ? '' : ', already dead'}</span></label>`)}</div>
    ${zones.length < 2 ? nothing : html`<div class="buttons">${zones.map(zone => html`<label class="check"><input type="checkbox"
      .checked=${inZone(zone).length > 0 && inZone(zone).every(n => ticked[n.node])} ?disabled=${!inZone(zone).length} @change=${tickZone(zone)}>
      <span>zone ${zone}</span></label>`)}</div>`}
    <p role="status">${!risk ? html`<span class="quiet">Tick a node to see what would stop.</span>`
      : risk.stops_count ? html`<b>${several(risk.stops_count, 'queue or topic', 'queues and topics')}</b> would stop until they are back: ${names(risk.stops)}${more(risk.stops_count)}.`
        : risk.unknown_count || risk.metadata_stops ? nothing : 'Everything would go on.'}
      ${risk?.metadata_stops ? ' The cluster metadata would have no quorum.' : nothing}
      ${!risk ? nothing : risk.loses_count ? html` If the disks were lost for good, <b>${count(risk.loses_count)}</b> would lose acknowledged messages: ${names(risk.loses)}${more(risk.loses_count)}.`
        : risk.unknown_count ? nothing : ' No acknowledged message would be lost.'}
      ${risk?.unknown_count ? html` The result is unknown for <b>${count(risk.unknown_count)}</b>: ${names(risk.unknown)}${more(risk.unknown_count)}.` : nothing}</p></div>`);
}
