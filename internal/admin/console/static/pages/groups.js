// Consumer groups of Kafka and RocketMQ: who is behind?
import { html, nothing } from '../lit/lit-html.js';
import { filter, nothingYet, notice, state, tabs } from '../parts.js';
import { protocols, topicProtocols } from '../protocols.js';
import { ask as query, to, toGroup } from '../route.js';
import { table } from '../table.js';
import { change, count, lasting } from '../text.js';

export const title = 'Consumer groups';

export const load = (get, { query: q }) => get('trine/v1/groups' + query({ sort: '-lag', ...q }));

const tones = { stable: 'ok', online: 'ok', empty: 'idle', offline: 'idle', dead: 'idle' };

export const groupState = g => (g.state ? state(tones[g.state.toLowerCase()] ?? 'warn', g.state.toLowerCase()) : nothing);

export const view = (list, page) => html`
  <div class="head"><h1 tabindex="-1">Consumer groups</h1></div>
  ${tabs('Protocols', [['All', '#/groups', !page.route.query.protocol], ...topicProtocols.map(p =>
    [protocols[p], to('groups', { protocol: p }), page.route.query.protocol === p])])}
  ${list.missing ? notice('warn', html`<p>This list may be incomplete or out of date: no response from ${list.missing.map(n => `node ${n}`).join(', ')}.</p>`) : nothing}
  <div class="tools">${filter(page, 'name', 'Name')}</div>
  ${table(page, {
    caption: 'Groups', rows: list.items, list, sort: '-lag', key: g => g.protocol + '\n' + g.name,
    empty: nothingYet(page, 'name', html`<p>No consumer groups yet. Groups appear here when their consumers commit offsets.</p>`),
    columns: [
      { name: 'Name', sort: 'name', grow: true, cell: g => html`<a href=${toGroup(g)}>${g.name}</a> <small>${protocols[g.protocol]}</small>` },
      { name: 'State', cell: groupState },
      { name: 'Members', sort: 'members', number: true, wide: true, cell: g => count(g.member_count) },
      { name: 'Topics', wide: true, cell: g => html`${(g.topics ?? []).slice(0, 3).join(', ')}${g.topics?.length > 3 ? ` and ${g.topics.length - 3} more` : ''}` },
      { name: 'Lag', sort: 'lag', number: true, cell: g => count(g.lag) },
      { name: 'Lag age', sort: 'lag_ms', number: true, cell: g => lasting(g.lag_ms) },
      { name: 'Growth', sort: 'change', number: true, cell: g => change(g.change) },
    ],
  })}`;
