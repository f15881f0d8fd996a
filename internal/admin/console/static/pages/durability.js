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
  const failed = nodes.filter(n => !n.alive && page.state.without?.[n.node]);
  if (failed.length) { // their failure is no longer a forecast
    for (const n of failed) delete page.state.without[n.node];
    return load(get, { query: q }, page);
  }
  return { list, counts: overview?.counts, nodes, risk, tried: tried?.items ?? tried ?? [], without };
}

export function view({ list, counts, nodes, risk, tried }, page) {
  const { state } = page.route.query;
  const ask = page.state.drill !== page.route.query.drill && page.route.query.drill;
  if (ask) {
    page.state.drill = ask;
    const { protocol, vhost } = page.route.query;
    queueMicrotask(() => startDrill({ protocol, vhost, name: ask }));
  }
  return html`
    <div class="head"><h1 tabindex="-1">Durability</h1><p>This page shows which failures each queue and topic can tolerate, based on its in-sync replicas.</p></div>
    ${nodes.length > 1 ? whatIf(nodes, risk, counts, page) : nothing}
    ${drills(tried, page)}
    <div class="tools"><div class="buttons" role="group" aria-label="Filter by state">${[['', 'All'], ['down', 'Down'], ['at_risk', 'At risk'],
      ...(counts?.unknown || state === 'unknown' ? [['unknown', 'Unknown']] : []), ['single', 'Not fault tolerant'], ['ok', 'Fault tolerant']].map(([id, name]) =>
      html`<button type="button" aria-pressed=${(state ?? '') === id} @click=${() => page.ask({ state: id || undefined, page: undefined })}>${name}${
        counts && id ? html` <small>${count(counts[id])}</small>` : nothing}</button>`)}</div>${filter(page, 'name', 'Name')}</div>
    ${table(page, {
      caption: 'Durability', rows: list.items, list, key: o => [o.protocol, o.vhost, o.name].join('\n'),
      empty: nothingYet(page, 'name', html`<p>${state ? 'No queues or topics are in this state.' : 'No queues or topics yet.'}</p>`),
      columns: [
        { name: 'State', cell: o => durability(o.promise) },
        { name: 'Name', cell: o => html`<a href=${toObject(o)}>${o.name}</a> <small>${o.type}</small>` },
        { name: 'Replication', wide: true, cell: o => o.promise?.text },
        { name: 'If another node fails', wide: true, cell: next },
        ...(tried.length || page.may('administrator') ? [{ name: 'Last drill', wide: true, cell: o => lastDrill(tried, o) }] : []),
        ...(page.may('administrator') ? [{ name: '', number: true, cell: o => (o.promise?.state === 'down' ? nothing
          : html`<button type="button" class="quiet" aria-label=${`Run drill for ${o.name}`} @click=${() => startDrill(o)}>Run drill</button>`) }] : []),
      ],
    })}`;
}

function next({ promise: p }) {
  if (!p) return none;
  if (p.state === 'down') return p.waits_for?.length ? `waiting for ${p.waits_for.map(n => `node ${n}`).join(', ')}` : 'already down';
  if (p.state === 'unknown') return 'unknown';
  if (p.survives) return 'stays available';
  return p.loses_nothing ? 'may become unavailable; no message loss' : 'may become unavailable; disk failure may lose messages';
}

/** Nodes to tick, and what would stop without them. */
function whatIf(nodes, risk, counts, page) {
  const ticked = page.state.without ??= {};
  const tick = n => e => { ticked[n.node] = e.target.checked; page.refresh(); };
  const zones = [...new Set(nodes.map(n => n.rack).filter(Boolean))];
  const inZone = zone => nodes.filter(n => n.rack === zone && n.alive);
  const tickZone = zone => e => { for (const n of inZone(zone)) ticked[n.node] = e.target.checked; page.refresh(); };
  const names = list => list.slice(0, shown).map((s, i) => html`${i ? ', ' : ''}${s.kind ? html`<a href=${toObject(s)}>${s.name}</a>` : s.name}`);
  const more = n => (n > shown ? ` and ${count(n - shown)} more` : '');
  return section('Failure impact', html`<div class="inside what-if">
    <div class="buttons">${nodes.map(n => html`<label class="check"><input type="checkbox" .checked=${!!ticked[n.node]} ?disabled=${!n.alive} @change=${tick(n)}>
      <span>Node ${n.node}${n.alive ? '' : ' (already down)'}</span></label>`)}</div>
    ${zones.length < 2 ? nothing : html`<div class="buttons">${zones.map(zone => html`<label class="check"><input type="checkbox"
      .checked=${inZone(zone).length > 0 && inZone(zone).every(n => ticked[n.node])} ?disabled=${!inZone(zone).length} @change=${tickZone(zone)}>
      <span>Zone ${zone}</span></label>`)}</div>`}
    <p role="status">${!risk ? html`<span class="quiet">Select nodes to see what would happen if they failed.</span>`
      : risk.stops_count ? html`<b>${several(risk.stops_count, 'queue or topic', 'queues and topics')}</b> would be unavailable until the nodes return: ${names(risk.stops)}${more(risk.stops_count)}.`
        : risk.unknown_count || risk.metadata_stops ? nothing
          : counts?.down === 0 ? 'All queues and topics would stay available.' : 'No further queues or topics would become unavailable.'}
      ${counts?.down ? html` <b>${several(counts.down, 'queue or topic is', 'queues and topics are')} already down.</b>` : nothing}
      ${risk?.metadata_stops ? ' The cluster metadata would lose quorum.' : nothing}
      ${!risk ? nothing : risk.loses_count ? html` If the disks were lost permanently, <b>${several(risk.loses_count, 'queue or topic', 'queues and topics')}</b> would lose acknowledged messages: ${names(risk.loses)}${more(risk.loses_count)}.`
        : risk.unknown_count ? nothing : counts?.down === 0 ? ' No acknowledged messages would be lost.' : nothing}
      ${risk?.unknown_count ? html` The impact is unknown for <b>${several(risk.unknown_count, 'queue or topic', 'queues and topics')}</b>: ${names(risk.unknown)}${more(risk.unknown_count)}.` : nothing}</p></div>`);
}
