// Questions and forms, in the browser's own dialogs, and short reports of what was done.
import { html, render, nothing } from './lit/lit-html.js';
import { repeat } from './lit/directives/repeat.js';

/*
 * ask({
 *   title: 'Delete the queue orders',
 *   text: 'Its 3,118 messages go with it.',      may be a template
 *   fields: [{ name, label, type, value, options, help, required, min, rows, when,
 *     group: 'Limits',                           puts the field in a collapsed section
 *     changed: values => …,                      may adjust other values after this field has changed
 *     input: (value, set) => template }],        draws the field instead of field()
 *   action: 'Delete the queue',                  the button
 *   danger: true,
 *   type: 'orders',                              must be typed before the button works
 *   preview: values => template,                 shown below the fields, after each change
 *   run: async values => …,                      its error is shown and the dialog stays open
 *   wide: true,
 *   columns: true,                               two columns of fields where there is room
 * }) gives what run gave, or undefined where the answer was no.
 */
export function ask(question) {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  const back = document.activeElement;
  const now = { values: {}, busy: false, error: '', typed: '' };
  for (const f of question.fields ?? []) now.values[f.name] = f.value ?? (f.type === 'checkbox' ? false : '');
  return new Promise(resolve => {
    let result;
    const draw = () => render(form(question, now, { draw, submit, close: () => dialog.close() }), dialog);
    const finish = () => { dialog.remove(); back?.focus?.(); resolve(result); };
    async function submit(event) {
      event.preventDefault();
      if (now.busy) return;
      Object.assign(now, { busy: true, error: '' });
      draw();
      try {
        result = await question.run?.(now.values) ?? true;
        // The close event fires later, and a caller that navigated only then could undo the user's own navigation.
        dialog.removeEventListener('close', finish);
        dialog.close();
        finish();
      } catch (e) {
        Object.assign(now, { busy: false, error: e.message });
        draw();
        dialog.querySelector('[role=alert]').scrollIntoView({ block: 'nearest' });
      }
    }
    dialog.addEventListener('close', finish);
    dialog.addEventListener('click', e => { if (e.target === dialog) dialog.close(); });
    dialog.className = question.wide ? 'broad' : question.columns ? 'columns' : '';
    dialog.setAttribute('aria-labelledby', 'question');
    draw();
    dialog.showModal();
  });
}

function form(q, now, { draw, submit, close }) {
  const set = (f, value) => { now.values[f.name] = value; f.changed?.(now.values); now.error = ''; draw(); };
  const typed = !q.type || now.typed === q.type;
  return html`<form method="dialog" @submit=${submit}>
    <h2 id="question">${q.title}</h2>
    ${q.text ? html`<div class="text">${q.text}</div>` : nothing}
    ${q.fields?.length ? fields(q.fields.filter(f => !f.when || f.when(now.values)), now.values, set) : nothing}
    ${q.preview ? html`<div class="text">${q.preview(now.values, draw)}</div>` : nothing}
    ${q.type ? html`<label class="field"><span>Type <b>${q.type}</b> to confirm</span>
      <input autocomplete="off" .value=${now.typed} @input=${e => { now.typed = e.target.value; draw(); }}></label>` : nothing}
    <p class="wrong" role="alert">${now.error}</p>
    <div class="buttons"><button type="button" @click=${close}>${q.action ? 'Cancel' : 'Close'}</button>
      ${q.action ? html`<button class=${q.danger ? 'danger' : 'main'} ?disabled=${now.busy || !typed}>${
        typeof q.action === 'function' ? q.action(now.values) : q.action}</button>` : nothing}</div>
  </form>`;
}

/** Draws the fields in order. The fields of a group take the place of its first one. */
function fields(list, values, set) {
  const one = f => {
    const help = typeof f.help === 'function' ? f.help(values) : f.help;
    const update = value => set(f, value);
    return f.input ? f.input(values[f.name], update) : field({ ...f, help }, values[f.name], update);
  };
  // A browser cannot point at an invalid field while its section is collapsed.
  const expand = { capture: true, handleEvent: e => { e.currentTarget.open = true; } };
  const group = name => html`<details @invalid=${expand}><summary>${name}</summary>
    <div class="fields">${repeat(list.filter(f => f.group === name), f => f.name, one)}</div></details>`;
  const items = list.filter(f => !f.group || f === list.find(other => other.group === f.group));
  return html`<div class="fields">${repeat(items, f => f.group ?? f.name, f => (f.group ? group(f.group) : one(f)))}</div>`;
}

/** One field of a form, with its label and help. */
export function field(f, value, set) {
  const typed = e => set(e.target.value);
  if (f.type === 'checkbox') {
    return html`<label class="check"><input type="checkbox" .checked=${!!value} @change=${e => set(e.target.checked)}>
      <span>${f.label}${f.help ? html`<small>${f.help}</small>` : nothing}</span></label>`;
  }
  let input = html`<input type=${f.type ?? 'text'} name=${f.name} .value=${String(value ?? '')} ?required=${f.required}
    min=${f.min ?? nothing} max=${f.max ?? nothing} autocomplete=${f.autocomplete ?? 'off'} spellcheck="false"
    placeholder=${f.placeholder ?? nothing} list=${f.list ? f.name + '-list' : nothing} @input=${typed}>`;
  if (f.options) {
    input = html`<select name=${f.name} @change=${typed}>${f.options.map(o => (Array.isArray(o) ? o : [o, o])).map(([v, name]) =>
      html`<option value=${v} .selected=${String(v) === String(value)}>${name}</option>`)}</select>`;
  } else if (f.rows) {
    input = html`<textarea name=${f.name} rows=${f.rows} .value=${value ?? ''} ?required=${f.required}
      spellcheck="false" @input=${typed}></textarea>`;
  }
  return html`<label class="field"><span>${f.label}</span>${input}
    ${f.list ? html`<datalist id=${f.name + '-list'}>${f.list.map(v => html`<option value=${v}></option>`)}</datalist>` : nothing}
    ${f.help ? html`<small>${f.help}</small>` : nothing}</label>`;
}

let hide;

/** Says for some seconds what was done, to screen readers too. */
export function report(text, wrong = false) {
  const at = document.getElementById('report');
  if (!at) return;
  at.textContent = text;
  at.className = wrong ? 'wrong' : '';
  clearTimeout(hide);
  hide = setTimeout(() => { at.textContent = ''; }, wrong ? 12_000 : 5_000);
}
