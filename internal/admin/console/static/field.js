// @ts-check
// The fields of forms.
import { html, nothing } from './lit/lit-html.js';
import { repeat } from './lit/directives/repeat.js';

/** @typedef {Record<string, any>} Values what the user has entered, by the names of the fields */

/**
 * @typedef {object} Field
 * @property {string} name
 * @property {unknown} [label]
 * @property {string} [type] that of an input element
 * @property {any} [value] the initial value; a select starts with its first option
 * @property {any[]} [options] makes it a select; each is a value, or a value and its label
 * @property {number} [rows] makes it a text area
 * @property {unknown} [help] a text, or a function of the values
 * @property {boolean} [required]
 * @property {boolean} [isName] refuses a leading or trailing space
 * @property {number} [min]
 * @property {number} [max]
 * @property {string} [placeholder]
 * @property {string} [autocomplete]
 * @property {string[]} [list] suggestions
 * @property {(values: Values) => Promise<string[]>} [suggest] loads suggestions after each change
 * @property {(values: Values) => unknown} [when] hides the field unless it returns true
 * @property {string} [group] puts the field in a collapsed section
 * @property {(values: Values) => void} [changed] may adjust other values after this field has changed
 * @property {(value: any, set: (value: any) => void) => unknown} [input] draws the field instead of field()
 */

/** @param {any} option */
const pair = option => (Array.isArray(option) ? option : [option, option]);

/**
 * Returns the value that a field starts with.
 * @param {Field} f
 */
export function initialValue(f) {
  const choices = f.options?.map(option => pair(option)[0]);
  if (choices?.length && !choices.some(choice => String(choice) === String(f.value))) return choices[0];
  return f.value ?? (f.type === 'checkbox' ? false : '');
}

/**
 * Draws the fields in order. The fields of a group take the place of its first one.
 * @param {Field[]} list
 * @param {Values} values
 * @param {(f: Field, value: any) => void} set
 */
export function fields(list, values, set) {
  const one = (/** @type {Field} */ f) => {
    const help = typeof f.help === 'function' ? f.help(values) : f.help;
    const update = (/** @type {unknown} */ value) => set(f, value);
    return f.input ? f.input(values[f.name], update) : field({ ...f, help }, values[f.name], update);
  };
  // A browser cannot point at an invalid field while its section is collapsed.
  const expand = { capture: true, handleEvent: (/** @type {any} */ e) => { e.currentTarget.open = true; } };
  const group = (/** @type {string} */ name) => html`<details @invalid=${expand}><summary>${name}</summary>
    <div class="fields">${repeat(list.filter(f => f.group === name), (/** @type {Field} */ f) => f.name, one)}</div></details>`;
  const items = list.filter(f => !f.group || f === list.find(other => other.group === f.group));
  return html`<div class="fields">${repeat(items, (/** @type {Field} */ f) => f.group ?? f.name,
    (/** @type {Field} */ f) => (f.group ? group(f.group) : one(f)))}</div>`;
}

/**
 * Draws one field with its label and help.
 * @param {Field} f
 * @param {any} value
 * @param {(value: any) => void} set
 */
export function field(f, value, set) {
  const typed = (/** @type {any} */ e) => set(e.target.value);
  if (f.type === 'checkbox') {
    return html`<label class="check"><input type="checkbox" name=${f.name} .checked=${!!value}
      @change=${(/** @type {any} */ e) => set(e.target.checked)}>
      <span>${f.label}${f.help ? html`<small>${f.help}</small>` : nothing}</span></label>`;
  }
  let input = html`<input type=${f.type ?? 'text'} name=${f.name} .value=${String(value ?? '')} ?required=${f.required}
    min=${f.min ?? nothing} max=${f.max ?? nothing} autocomplete=${f.autocomplete ?? 'off'} spellcheck="false"
    placeholder=${f.placeholder ?? nothing} list=${f.list ? f.name + '-list' : nothing} @input=${typed}>`;
  if (f.options) {
    input = html`<select name=${f.name} ?required=${f.required} @change=${typed}>${f.options.map(pair).map(([v, name]) =>
      html`<option value=${v} .selected=${String(v) === String(value)}>${name}</option>`)}</select>`;
  } else if (f.rows) {
    input = html`<textarea name=${f.name} rows=${f.rows} .value=${value ?? ''} ?required=${f.required}
      placeholder=${f.placeholder ?? nothing} spellcheck="false" @input=${typed}></textarea>`;
  }
  return html`<label class="field"><span>${f.label}</span>${input}
    ${f.list ? html`<datalist id=${f.name + '-list'}>${f.list.map(v => html`<option value=${v}></option>`)}</datalist>` : nothing}
    ${f.help ? html`<small>${f.help}</small>` : nothing}</label>`;
}
