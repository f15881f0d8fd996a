// How many connections, channels and queues there may be.
import { html } from '../lit/lit-html.js';
import { part, put, remove } from '../api.js';
import { ask } from '../dialog.js';
import { adminTabs, section } from '../parts.js';
import { to } from '../route.js';
import { table } from '../table.js';
import { count } from '../text.js';

export const title = 'Limits';

export const load = get => Promise.all([get('vhost-limits'), get('user-limits')]);

const names = { 'max-connections': 'Connections', 'max-channels': 'Channels', 'max-queues': 'Queues' };
const kinds = { user: ['max-connections', 'max-channels'], vhost: ['max-connections', 'max-queues'] };

export const view = ([hosts, users], page) => html`
  <div class="head"><h1 tabindex="-1">Limits</h1></div>
  ${adminTabs(page)}
  ${limits(page, hosts, 'vhost', true)}
  ${limits(page, users, 'user', true)}`;

/** The limits of users or virtual hosts; of several with their names. */
export function limits(page, list, of, several = false) {
  const rows = list.flatMap(l => Object.entries(l.value).map(([name, value]) => ({ of: l[of], name, value })));
  const word = of === 'user' ? 'user' : 'virtual host';
  const done = then => then.then(answer => answer !== undefined && page.refresh());
  const path = (whose, name) => `${of}-limits/${part(whose)}/${name}`;
  const set = row => done(ask({
    title: row ? `Edit ${row.name} for ${row.of}` : `Add a ${word} limit`, action: 'Save',
    fields: [!row && several && { name: 'of', label: of === 'user' ? 'User' : 'Virtual host', required: true, value: of === 'user' ? '' : '/' },
      !row && { name: 'name', label: 'Limit', options: kinds[of].map(k => [k, names[k]]) },
      { name: 'value', label: 'Maximum', type: 'number', min: 0, required: true, value: row?.value ?? '' }].filter(Boolean),
    run: v => put(path(row?.of ?? v.of ?? list[0][of], row?.name ?? v.name ?? kinds[of][0]), { value: Number(v.value) }),
  }));
  const drop = row => page.act(() => remove(path(row.of, row.name)), 'Removed the limit.');
  const caption = of === 'user' ? 'User limits' : 'Virtual host limits';
  return section(several ? caption : 'Limits', table(page, {
    caption, rows, key: r => r.of + '\n' + r.name, empty: 'No limits are set.',
    columns: [
      ...(several ? [{ name: of === 'user' ? 'User' : 'Virtual host', cell: r => html`<a href=${to(of + 's', r.of)}>${r.of}</a>` }] : []),
      { name: 'Limit', cell: r => names[r.name] ?? r.name }, { name: 'Maximum', number: true, cell: r => count(r.value) },
      { name: '', number: true, cell: r => html`<div class="buttons"><button type="button" class="quiet" @click=${() => set(r)}>Edit</button>
        <button type="button" class="quiet" @click=${() => drop(r)}>Remove</button></div>` },
    ],
  }), html`<button type="button" @click=${() => set()}>Add</button>`);
}
