// @ts-check
// Topics and streams that are shared between protocols: the list of all of them, and the section on an object's page.
import { html, nothing } from '../lit/lit-html.js';
import { get as request } from '../api.js';
import { ask } from '../dialog.js';
import { notice, section } from '../parts.js';
import { descriptions, protocols, queueProtocol } from '../protocols.js';
import { ask as query, toObject } from '../route.js';
import { table } from '../table.js';
import { count } from '../text.js';
import { loadAllowed } from './allowed.js';
import { objectTabs } from './objects.js';

const sharedVHost = '/'; // the only virtual host that takes part in sharing

export const title = 'Shared topics';

export async function load(get) {
  const [shares, allowed] = await Promise.all([get('trine/v1/shared'), loadAllowed(get, { type: 'queue' })]);
  return { shares, editable: allowed.cluster.includes('alter') };
}

/** Splits a name of the form PROTOCOL/NAME. */
function parseName(qualified) {
  const [protocol, name] = qualified.split(/\/(.*)/s);
  return { protocol, name, vhost: protocol === queueProtocol ? sharedVHost : undefined };
}

export const view = ({ shares, editable }, page) => html`
  <div class="head"><h1 tabindex="-1">${title}</h1><div class="buttons">
    ${editable ? html`<button type="button" class="main" @click=${() => page.act(share)}>Share topic</button>` : nothing}
  </div></div>
  ${objectTabs(page)}
  ${table(page, {
    caption: title, rows: shares, key: s => s.with,
    empty: html`<p>Nothing is shared. Share a topic or a stream to let clients of other protocols use the same messages.</p>`,
    columns: [
      { name: 'Topic or stream', cell: s => ownerLink(parseName(s.name)) },
      { name: 'Partitions', wide: true, cell: s => count(s.logs) },
      ...shareColumns(page, editable),
    ],
  })}`;

const ownerLink = owner => html`<a href=${toObject(owner)}>${owner.name}</a> <small>${protocols[owner.protocol]}</small>`;

function shareColumns(page, editable) {
  const product = s => protocols[parseName(s.with).protocol];
  const stop = s => html`<button type="button" class="quiet" @click=${() => unshare(s)}
    aria-label=${`Unshare ${parseName(s.name).name} from ${product(s)}`}>Unshare</button>`;
  return [
    { name: 'Shared with', cell: s => html`${product(s)} <small>as</small> ${parseName(s.with).name}` },
    { name: '', number: true, cell: s => (editable ? stop(s) : nothing) },
  ];
}

/** Reports whether an object can be shared. Classic and quorum queues cannot. */
export const shareable = o => !o.internal && (o.kind === 'topic' || (o.kind === 'stream' && o.vhost === sharedVHost));

/**
 * Links to the owner of an object that is shared from another protocol.
 * @param {{ shared_from?: string }} o
 */
export function ownerNotice(o) {
  if (!o.shared_from) return nothing;
  const owner = parseName(o.shared_from);
  return notice('info', `Shared from ${protocols[owner.protocol]}, where its name is "${owner.name}". You can change or delete it only there.`,
    html`<a class="button" href=${toObject(owner)}>Open ${owner.name}</a>`);
}

/** Shows the protocols that an object is shared with, if there are any. */
export function sharingSection(page, o, editable) {
  if (!o.shared_with?.length || !shareable(o)) return nothing;
  const rows = o.shared_with.map(other => ({ name: `${o.protocol}/${o.name}`, with: other }));
  return section('Sharing', table(page, { caption: 'Sharing', rows, key: s => s.with, columns: shareColumns(page, editable) }));
}

/** Returns the fields that select a topic or a stream, with the first 500 names of each protocol as suggestions. */
async function ownerFields() {
  const owners = Object.keys(protocols);
  const nameField = async protocol => {
    const kind = protocol === queueProtocol ? 'stream' : 'topic';
    const { items } = await request('trine/v1/objects' + query({ protocol, kind, page_size: 500 }));
    return { name: `name-${protocol}`, label: `Name of the ${kind}`, required: true,
      list: items.filter(shareable).map(o => o.name), when: values => values.owner === protocol };
  };
  const options = owners.map(p => [p, protocols[p]]);
  const value = owners.find(p => p !== queueProtocol);
  return [{ name: 'owner', label: 'Protocol', options, value }, ...await Promise.all(owners.map(nameField))];
}

/**
 * Asks which protocols to share an object with, and shares it.
 * @param {{ protocol: string, name: string }} [object] if omitted, the user selects one
 */
export async function share(object) {
  const ownerOf = values => object ?? { protocol: values.owner, name: values[`name-${values.owner}`] };
  const targets = values => Object.keys(protocols).filter(p => p !== ownerOf(values).protocol && descriptions[p].shared);
  const selected = values => targets(values).filter(p => values[`with-${p}`]);
  const targetFields = p => [
    { name: `with-${p}`, type: 'checkbox', label: `Share with ${protocols[p]} clients`,
      when: values => targets(values).includes(p) },
    { name: `as-${p}`, label: `Name for ${protocols[p]} clients`, placeholder: 'The same name', isName: true,
      when: values => selected(values).includes(p) },
  ];
  await ask({
    title: object ? `Share ${object.name}` : 'Share a topic or stream', action: 'Share',
    text: 'Clients of each protocol produce and consume the same messages. Each protocol has its own permissions.',
    fields: [...(object ? [] : await ownerFields()), ...Object.keys(protocols).flatMap(targetFields)],
    requests(values) {
      const { protocol, name } = ownerOf(values);
      const body = { with: selected(values).map(p => `${p}/${values[`as-${p}`]}`) };
      return body.with.length ? { method: 'POST', path: 'trine/v1/shared' + query({ name: `${protocol}/${name}` }), body } : [];
    },
    done: (_, values) => `Shared "${ownerOf(values).name}".`,
  });
}

function unshare(s) {
  const other = parseName(s.with);
  return ask({
    title: `Stop sharing ${parseName(s.name).name}`, action: 'Unshare', danger: true,
    text: `${protocols[other.protocol]} clients will see "${other.name}" as deleted. No messages are deleted.`,
    requests: () => ({ method: 'DELETE', path: 'trine/v1/shared' + query({ name: s.name, with: other.protocol }) }),
    done: `Stopped sharing with ${protocols[other.protocol]} clients.`,
  });
}
