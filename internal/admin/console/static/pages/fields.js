// @ts-check
// Dialog fields with more than one input: quantities with a unit, and lists of names and values.
import { html, nothing } from '../lit/lit-html.js';
import { repeat } from '../lit/directives/repeat.js';

/** @type {Record<string, { units: Record<string, number>, initial: string }>} */
const quantities = {
  duration: { units: { ms: 1, seconds: 1e3, minutes: 6e4, hours: 36e5, days: 864e5 }, initial: 'seconds' },
  size: { units: { bytes: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 }, initial: 'MiB' },
};

/**
 * Returns a field for dialog.js. In addition to its types, `type` can be duration, size or list.
 * @param {import('../field.js').Field & { unit?: string }} field
 */
export function typedField(field) {
  if (field.type === 'list') return { ...field, type: 'text' };
  const quantity = quantities[field.type ?? ''];
  if (!quantity) return field;
  const value = { number: '', unit: field.unit ?? quantity.initial };
  return { ...field, value, input: (now, set) => quantityInput(field, now, set) };
}

function quantityInput(field, value, set) {
  const option = unit => html`<option ?selected=${unit === value.unit}>${unit}</option>`;
  return html`<div class="field"><span>${field.label}</span>
    <div class="inputs">
      <input type="number" step="any" aria-label=${field.label} placeholder=${field.placeholder ?? nothing}
        .value=${value.number} @input=${e => set({ ...value, number: e.target.value })}>
      <select aria-label=${`Unit of ${field.label}`} @change=${e => set({ ...value, unit: e.target.value })}>
        ${Object.keys(quantities[field.type].units).map(option)}</select>
    </div>
    ${field.help ? html`<small>${field.help}</small>` : nothing}</div>`;
}

/**
 * Converts what was entered in a typedField to its JSON value. Durations are in milliseconds and sizes in bytes.
 * @returns {string|number|boolean|string[]|undefined} undefined if the field is empty
 */
export function fieldValue(field, entered) {
  const quantity = quantities[field.type];
  const text = quantity ? entered.number : entered;
  if (text === '' || text === false) return undefined;
  if (field.type === 'list') return text.split(',').map(item => item.trim()).filter(Boolean);
  if (!quantity && field.type !== 'number') return text;
  const unlimited = Number(text) === -1;
  const exact = Number(text) * (quantity && !unlimited ? quantity.units[entered.unit] : 1);
  const number = Math.round(exact);
  if (!Number.isSafeInteger(number)) throw new Error(`${field.label} is too large.`);
  if (exact && !number) throw new Error(`${field.label} is too small.`);
  return number;
}

/** @type {Record<string, (text: string) => unknown>} Each parser returns undefined or throws if the text is invalid. */
const parsers = {
  String: text => text,
  Number: text => (text.trim() && Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER ? Number(text) : undefined),
  Boolean: text => ['true', 'false'].includes(text.trim()) ? text.trim() === 'true' : undefined,
  JSON: text => JSON.parse(text),
};

/**
 * Returns a field for any number of names and values.
 * @param {{ name: string, label: string, noun: string, help?: string, typed?: boolean }} field
 *   noun names one row; typed lets the user select the type of each value
 */
export const pairsField = field => ({ ...field, value: [], input: (rows, set) => pairsInput(field, rows, set) });

function pairsInput(field, rows, set) {
  const add = e => {
    const fieldset = e.target.closest('fieldset');
    set([...rows, { id: (rows.at(-1)?.id ?? 0) + 1, name: '', text: '', type: 'String' }]);
    fieldset.querySelector('.inputs:last-of-type input').focus();
  };
  return html`<fieldset class="field"><legend>${field.label}</legend>
    ${field.help ? html`<small>${field.help}</small>` : nothing}
    ${repeat(rows, row => row.id, row => pairInput(field, rows, row, set))}
    <button type="button" @click=${add}>Add ${field.noun}</button></fieldset>`;
}

function pairInput(field, rows, row, set) {
  const which = `${field.noun} ${rows.indexOf(row) + 1}`;
  const update = key => e => set(rows.map(r => (r === row ? { ...r, [key]: e.target.value } : r)));
  const remove = e => {
    e.target.closest('fieldset').lastElementChild.focus();
    set(rows.filter(r => r !== row));
  };
  return html`<div class="inputs pair">
    <input aria-label=${`Name of ${which}`} placeholder="Name" spellcheck="false" @input=${update('name')}>
    <input aria-label=${`Value of ${which}`} placeholder="Value" spellcheck="false" @input=${update('text')}>
    ${field.typed ? html`<select aria-label=${`Type of ${which}`} @change=${update('type')}>
      ${Object.keys(parsers).map(type => html`<option>${type}</option>`)}</select>` : nothing}
    <button type="button" class="quiet" aria-label=${`Remove ${which}`} @click=${remove}>Remove</button></div>`;
}

/**
 * Returns the given values together with the rows of a pairsField. It throws if a row is invalid or a duplicate.
 * @param {Record<string, unknown>} given
 * @param {{ name: string, text: string, type: string }[]} rows
 * @returns {Record<string, unknown>}
 */
export function withPairs(given, rows) {
  const all = new Map(Object.entries(given));
  for (const row of rows.filter(r => r.name || r.text)) {
    const name = row.name.trim();
    if (!name) throw new Error(`The value "${row.text}" has no name.`);
    if (all.has(name)) throw new Error(`"${name}" is specified twice.`);
    let value;
    try { value = parsers[row.type](row.text); } catch { /* reported below */ }
    if (value === undefined) throw new Error(`The value of "${name}" is not a valid ${row.type} value.`);
    all.set(name, value);
  }
  return Object.fromEntries(all);
}
