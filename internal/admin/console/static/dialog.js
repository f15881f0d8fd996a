// @ts-check
// Dialogs, and short reports of what was done.
//
// A dialog that changes something has `requests`. It shows the server's plan for the current values, applies only a plan
// that it has shown, reports the result and refreshes the page:
//
//   ask({ title: 'Purge orders', action: 'Purge', done: ([r]) => `Deleted ${r.purged} messages.`,
//     requests: () => ({ method: 'POST', path: 'trine/v1/purge', body: { protocol, name } }) });
import { html, render, nothing } from './lit/lit-html.js';
import { Refusal } from './api.js';
import { fields, initialValue } from './field.js';
import { apply, changesView, deletesMessages, destroys, planView, review } from './plan.js';
import { withoutFlags } from './text.js';

export { field } from './field.js';

/** @import { Field, Values } from './field.js' */
/** @import { Change, Request, Review } from './plan.js' */

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {unknown} [text] a text or template
 * @property {(Field|false|undefined)[]} [fields]
 * @property {string|((values: Values) => string)} [action] the button; without it, the dialog only informs
 * @property {(values: Values) => Request|Request[]|Promise<Request|Request[]>} [requests] may throw an error about the input
 * @property {string|((responses: any[], values: Values) => string)} [done] the report; the default names the first change
 * @property {(responses: any[], values: Values) => unknown} [result] if it returns a template, the dialog stays open to show it
 * @property {(values: Values, responses: any[]) => string} [next] the address to open afterward
 * @property {(values: Values) => unknown} [run] replaces `requests` for an action that has no plan, such as publishing
 * @property {(values: Values, draw: () => void) => unknown} [preview] is shown below the fields
 * @property {boolean} [danger] the default is whether the plan destroys something
 * @property {string} [type] must always be typed to confirm; otherwise, a name must be typed if the plan deletes messages
 * @property {boolean} [endsSession] delays the refresh, which leads to the login form, until the dialog is closed
 * @property {boolean} [wide]
 * @property {boolean} [columns] two columns of fields where there is room
 */

const typingDelay = 250;

/**
 * Opens a dialog. Once it has closed, the promise has the responses to `requests` or the result of `run`. It has
 * undefined if the user canceled, or if there was nothing to change.
 * @param {Question} question
 * @returns {Promise<any>}
 */
export const ask = question => new Promise(resolve => { new Dialog(question, resolve).open(); });

class Dialog {
  element = document.createElement('dialog');
  opener = /** @type {HTMLElement|null} */ (document.activeElement);
  /** @type {Values} */ values = {};
  /** @type {Record<string, string[]>} */ suggestions = {};
  /** @type {Review|undefined} */ plan;
  /** @type {Change[]} the changes that were made before a failure */ partial = [];
  /** @type {unknown} */ progress;
  /** @type {unknown} */ result;
  /** @type {unknown} */ answer;
  /** @type {ReturnType<typeof setTimeout>|undefined} */ timer;
  work = new AbortController();
  revision = 0; // changes with the values, so that a late plan or suggestion is ignored
  planning = false;
  busy = false;
  error = '';
  typed = '';

  /**
   * @param {Question} question
   * @param {(answer: unknown) => void} resolve
   */
  constructor(question, resolve) {
    this.question = question;
    this.resolve = resolve;
    this.fields = /** @type {Field[]} */ ((question.fields ?? []).filter(Boolean));
    for (const f of this.fields) this.values[f.name] = initialValue(f);
  }

  open() {
    const { element, question } = this;
    element.className = question.wide ? 'broad' : question.columns ? 'columns' : '';
    element.setAttribute('aria-labelledby', 'question');
    element.addEventListener('close', () => this.close());
    element.addEventListener('cancel', event => {
      if (!this.busy) return;
      event.preventDefault();
      this.work.abort();
    });
    document.body.append(element);
    this.draw();
    element.showModal();
    this.update();
  }

  close() {
    if (!this.element.isConnected) return;
    clearTimeout(this.timer);
    this.work.abort();
    this.element.close();
    this.element.remove();
    this.opener?.focus();
    this.resolve(this.answer);
    if (this.question.endsSession && this.answer) refreshPage();
  }

  get visible() { return this.fields.filter(f => !f.when || f.when(this.values)); }

  /** The text that the user must type, or undefined. */
  get phrase() {
    const deleting = this.plan?.changes.filter(deletesMessages) ?? [];
    if (this.question.type || !deleting.length) return this.question.type;
    const names = new Set(deleting.map(c => c.name));
    return (names.size === 1 && deleting[0].name) || 'delete';
  }

  /**
   * @param {Field} f
   * @param {unknown} value
   */
  set(f, value) {
    if (this.busy) return;
    this.values[f.name] = value;
    f.changed?.(this.values);
    this.error = '';
    this.revision++;
    this.planning = Boolean(this.question.requests);
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.update(), typingDelay);
    this.draw();
  }

  /** Loads the suggestions and the plan for the current values. */
  async update() {
    clearTimeout(this.timer);
    const revision = ++this.revision;
    for (const f of this.visible) {
      f.suggest?.(this.values).then(names => {
        if (revision !== this.revision) return;
        this.suggestions[f.name] = names;
        this.draw();
      }, () => {}); // the form works without suggestions
    }
    if (!this.question.requests) return;
    this.planning = true;
    this.draw();
    let plan, error;
    try {
      if (!this.element.querySelector('.fields :is(input, select, textarea):invalid')) {
        this.checkNames();
        plan = await review([await this.question.requests(this.values)].flat());
      }
    } catch (e) {
      error = withoutFlags(/** @type {Error} */ (e).message);
    }
    if (revision !== this.revision) return;
    Object.assign(this, { plan, planning: false, error: this.error || error || '' });
    this.draw();
    if (!this.fields.length && this.phrase) this.element.querySelector('input')?.focus();
  }

  checkNames() {
    const padded = this.visible.find(f => f.isName && this.values[f.name] !== this.values[f.name].trim());
    if (padded) throw new Error(`${padded.label} must not start or end with a space.`);
  }

  /** @param {Event} event */
  async submit(event) {
    event.preventDefault();
    if (this.busy || this.result || !this.question.action) return;
    this.error = '';
    if (this.question.requests && (this.planning || !this.plan)) {
      await this.update(); // the user has not seen this plan yet
      return;
    }
    const focused = /** @type {HTMLElement|null} */ (document.activeElement);
    Object.assign(this, { busy: true, partial: [], work: new AbortController() });
    this.draw();
    try {
      this.checkNames();
      if (this.plan) await this.applyPlan(this.plan);
      else this.answer = await this.question.run?.(this.values) ?? true;
    } catch (e) {
      this.fail(/** @type {Error} */ (e));
      (this.element.querySelector('.confirm')?.querySelector('input') ?? focused)?.focus();
      return;
    }
    Object.assign(this, { busy: false, progress: undefined });
    if (!this.result) this.close();
    this.draw();
    this.element.querySelector('footer')?.querySelector('button')?.focus();
  }

  /** @param {Review} plan */
  async applyPlan(plan) {
    if (!plan.changes.length) {
      report('Nothing changed.');
      return;
    }
    const { done = summary(plan.changes), result, next, endsSession } = this.question;
    const progress = (/** @type {unknown} */ view) => { this.progress = view; this.draw(); };
    const responses = await apply(plan, { signal: this.work.signal, progress });
    this.answer = responses;
    this.result = result?.(responses, this.values);
    if (!this.result) report(typeof done === 'function' ? done(responses, this.values) : done);
    const address = next?.(this.values, responses);
    if (address && address !== location.hash) location.hash = address;
    else if (!endsSession) refreshPage();
  }

  /** @param {Error} error */
  fail(error) {
    const message = withoutFlags(error.message).replace(/ \(already done: .*\)$/s, ''); // the dialog lists that
    Object.assign(this, { busy: false, progress: undefined, typed: '', error: message });
    if (!this.element.isConnected) report(error.message, true);
    if (error instanceof Refusal) this.partial = error.done;
    if (this.plan) refreshPage();
    this.draw();
    this.update(); // the cluster may have changed, so the user must confirm a new plan
  }

  draw() {
    render(html`<form method="dialog" @submit=${(/** @type {Event} */ e) => this.submit(e)}>
      <h2 id="question">${this.question.title}</h2>
      ${this.result ? html`<div class="text" role="status">${this.result}</div>` : this.body()}
      <footer>${this.result ? nothing : this.review()}
        <p class="wrong" role="alert" tabindex=${this.error.length > 200 ? 0 : nothing}>${this.error}</p>${this.buttons()}</footer>
    </form>`, this.element);
  }

  body() {
    const { question: q, plan, values } = this;
    const list = this.visible.map(f => (f.suggest ? { ...f, list: this.suggestions[f.name] ?? [] } : f));
    return html`${q.text ? html`<div class="text">${q.text}</div>` : nothing}
      ${list.length ? html`<div ?inert=${this.busy && Boolean(plan)}>${fields(list, values, (f, value) => this.set(f, value))}</div>` : nothing}
      ${q.preview ? html`<div class="text">${q.preview(values, () => this.draw())}</div>` : nothing}
      ${this.partial.length ? html`<div class="plan partial"><h3>Done before the failure</h3>${changesView(this.partial)}</div>` : nothing}`;
  }

  /** Draws what the user confirms. It is in the footer, which stays in view while a long form scrolls. */
  review() {
    const { plan, phrase } = this;
    const type = (/** @type {any} */ e) => { this.typed = e.target.value; this.draw(); };
    return html`${plan || this.planning ? html`<div class="plan" role="group" aria-label="Plan" tabindex="0" aria-live="polite"
        aria-busy=${this.planning}><h3>Plan</h3>${plan ? planView(plan) : html`<p class="quiet">Loading…</p>`}</div>` : nothing}
      ${phrase ? html`<label class="field confirm"><span>Type <b>${phrase}</b> to confirm</span>
        <input autocomplete="off" spellcheck="false" .value=${this.typed} @input=${type}></label>` : nothing}
      ${this.progress ? html`<div class="text" role="status">${this.progress}</div>` : nothing}`;
  }

  buttons() {
    const { action, danger = this.plan?.changes.some(destroys) } = this.question;
    const open = action && !this.result;
    const cancel = () => (this.busy ? this.work.abort() : this.close());
    // A disabled button would lose the focus, so one that only waits is marked with aria-disabled.
    return html`<div class="buttons">
      <button type="button" ?disabled=${this.busy && !this.progress} @click=${cancel}>${open ? 'Cancel' : 'Close'}</button>
      ${open ? html`<button class=${danger ? 'danger' : 'main'} aria-disabled=${this.busy || this.planning}
        ?disabled=${Boolean(this.phrase) && this.typed !== this.phrase}>${typeof action === 'function' ? action(this.values) : action}</button>` : nothing}
    </div>`;
  }
}

/** Makes main.js load the current page again. */
const refreshPage = () => dispatchEvent(new Event('trine-changed'));

/** @param {Change[]} changes */
function summary(changes) {
  return `Done: ${changes[0].text}${changes.length > 1 ? `, and ${changes.length - 1} more` : ''}.`;
}

/** @type {ReturnType<typeof setTimeout>|undefined} */
let hide;

/**
 * Shows a result for a few seconds, and announces it to screen readers.
 * @param {string} text
 */
export function report(text, wrong = false) {
  const at = document.getElementById('report');
  if (!at) return;
  at.textContent = text;
  at.className = wrong ? 'wrong' : '';
  clearTimeout(hide);
  hide = setTimeout(() => { at.textContent = ''; }, wrong ? 12_000 : 5_000);
}
