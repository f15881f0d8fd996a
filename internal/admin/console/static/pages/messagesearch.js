// Runs a message search or a live tail as a sequence of short requests.
import { post } from '../api.js';

const pageSize = 50;
const tailSize = 100; // new messages per poll
const tailInterval = 1000;

/** The number of messages that the browser keeps. */
export const listMax = 500;

export class MessageSearch {
  /** @type {'running'|'canceled'|'more'|'complete'|'failed'} */
  state = 'running';
  items = [];
  dropped = false; // messages were removed from items
  scanned = 0;
  total = 0;
  skipped = 0; // by the tail
  missing = [];
  openTransactions = [];
  problem = '';
  #cursor;
  #end;
  #controller;

  /**
   * Starts a search, which ends when the page's address changes.
   * @param {object} request the body of POST /messages/search
   * @param {boolean} tail whether to follow new messages
   */
  constructor(page, request, tail) {
    Object.assign(this, { page, request, tail });
    this.#run();
  }

  /** Ends the requests without drawing the page. */
  abort() { this.#controller.abort(); }

  /** Stops the search or pauses the tail. */
  cancel() {
    this.abort();
    this.state = 'canceled';
    this.page.draw();
  }

  /** Continues where the search stopped. */
  resume() {
    this.state = 'running';
    this.#run();
    this.page.draw();
  }

  async #run() {
    this.#controller = new AbortController();
    const signal = AbortSignal.any([this.#controller.signal, this.page.gone.signal]);
    this.problem = '';
    try {
      await (this.tail ? this.#follow(signal) : this.#nextPage(signal));
    } catch (error) {
      if (signal.aborted) return;
      Object.assign(this, { state: 'failed', problem: error.message });
    }
    this.page.draw();
  }

  async #step(fields, signal) {
    const result = await post('trine/v1/messages/search', { ...this.request, ...fields }, signal);
    signal.throwIfAborted();
    this.missing = result.missing ?? [];
    if (!fields.cursor) this.openTransactions = result.open_transactions ?? [];
    return result;
  }

  async #nextPage(signal) {
    let wanted = pageSize;
    do {
      const result = await this.#step({ cursor: this.#cursor, max: wanted }, signal);
      this.#cursor = result.cursor;
      wanted -= result.items.length;
      this.dropped ||= this.items.length + result.items.length > listMax;
      this.items = [...this.items, ...result.items].slice(-listMax);
      Object.assign(this, { scanned: result.scanned, total: result.total });
      this.page.draw();
    } while (this.#cursor && wanted > 0);
    this.state = this.#cursor ? 'more' : 'complete';
  }

  /** Polls until it is aborted. It outlasts errors that a retry can fix, such as a leader election. */
  async #follow(signal) {
    for (;;) {
      signal.throwIfAborted();
      try {
        if (!document.hidden) await this.#poll(signal);
        this.problem = '';
      } catch (error) {
        if (signal.aborted || (error.status >= 400 && error.status < 500)) throw error;
        this.problem = error.message;
      }
      this.page.draw();
      await new Promise(resolve => setTimeout(resolve, tailInterval));
    }
  }

  /** Adds the newest messages since the last poll. If there are too many, it skips the older ones to keep up. */
  async #poll(signal) {
    const first = await this.#step({ order: 'newest', after: this.#end, max: tailSize }, signal);
    const found = [...first.items];
    let last = first;
    while (this.#end && last.cursor && found.length < tailSize) {
      last = await this.#step({ order: 'newest', cursor: last.cursor, max: tailSize - found.length }, signal);
      found.push(...last.items);
    }
    if (this.#end) this.skipped += (first.removed ?? 0) + last.total - last.scanned;
    this.#end = first.end;
    this.dropped ||= this.items.length + found.length > listMax;
    this.items = [...found, ...this.items].slice(0, listMax);
  }
}
