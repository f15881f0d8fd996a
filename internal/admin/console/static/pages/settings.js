// @ts-check
// The settings of a topic, consumer group or broker: a table, and a dialog that changes one of them.
import { html, nothing } from '../lit/lit-html.js';
import { ask } from '../dialog.js';
import { label } from '../parts.js';
import { table } from '../table.js';
import { bytes, lasting, none } from '../text.js';

/** @import { MonitorSetting as Setting } from 'trine-api' */

/** Returns a large number of milliseconds or bytes in a readable unit, and '' for other values. */
function readable(name, value) {
  if (value === '9223372036854775807') return 'no limit';
  const format = (name.endsWith('.ms') && lasting) || (name.endsWith('.bytes') && bytes);
  return format && Number(value) >= 1024 && Number.isSafeInteger(Number(value)) ? format(Number(value)) : '';
}

/** Sorts overridden settings first, and those without effect last. */
const rank = setting => (setting.overridden ? 0 : 1 + Number(Boolean(setting.no_effect)));

/** Lets a narrow column break a name after its dots and before its capitals. */
const breakable = name => name.split(/(?<=\.)|(?=[A-Z])/).map(piece => html`${piece}<wbr>`);

/**
 * Shows settings in a table.
 * @param {any} page
 * @param {{ caption: string, settings: Setting[], path?: string|false, empty?: unknown }} options
 *   path is the endpoint that changes them with PATCH; without it, they are read-only
 */
export function settingsTable(page, { caption, settings, path, empty }) {
  const edit = s => html`<button type="button" aria-label=${`Edit ${s.name}`}
    @click=${() => editSetting(String(path), s)}>Edit</button>`;
  return table(page, {
    caption, empty, key: s => s.name,
    rows: settings.toSorted((a, b) => rank(a) - rank(b)),
    columns: [
      { name: 'Setting', cell: s => html`<code>${breakable(s.name)}</code>` },
      { name: 'Value', cell: s => html`${s.value || none} <small>${readable(s.name, s.value)}</small>
        ${s.overridden ? label('overridden') : nothing} ${s.no_effect ? label('no effect') : nothing}
        ${s.warning ? html`<p class="wrong">${s.warning}.</p>` : nothing}` },
      { name: 'Description', wide: true, grow: true, cell: s => html`<small>${s.description}</small>` },
      { name: '', number: true, cell: s => (path ? edit(s) : nothing) },
    ],
  });
}

/**
 * @param {string} path
 * @param {Setting} setting
 */
function editSetting(path, setting) {
  function requests(values) {
    const value = values.reset ? null : values.value.trim();
    // Saving the default value unchanged would override it, so that it no longer follows the default.
    return value === setting.value ? [] : { method: 'PATCH', path, body: { settings: { [setting.name]: value } } };
  }
  return ask({
    title: `Edit ${setting.name}`, text: setting.description, action: 'Save',
    fields: [
      { name: 'value', label: 'Value', value: setting.value, required: setting.default !== '', when: values => !values.reset,
        help: values => readable(setting.name, values.value) },
      { name: 'reset', type: 'checkbox', label: 'Reset to the default', help: setting.default, when: () => setting.overridden },
    ],
    requests, done: `Updated ${setting.name}.`,
  });
}
