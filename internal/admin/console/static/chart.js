// Line charts as SVG. Every value that can be seen can also be read with the keyboard and a screen reader.
import { html, svg, nothing } from './lit/lit-html.js';
import { bytes, clock, count, moment, none, rate } from './text.js';

/**
 * @typedef {{from: number, to: number, step_ms: number, points: object[], missing?: number[]}} History
 * @typedef {{format: (n: number) => string, tick: (n: number) => string, base: number}} Unit
 * @typedef {{name: string, unit: Unit, lines: Record<string, string>}} Layout lines maps fields to their labels
 */

const known = v => v !== undefined && v !== null;
const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 }).format;

/** @type {Record<string, Unit>} */
export const units = {
  count: { format: count, tick: compact, base: 1000 },
  rate: { format: rate, tick: n => `${compact(n)}/s`, base: 1000 },
  bytes: { format: bytes, tick: bytes, base: 1024 },
};

/** Returns the path of a line within a box, with gaps for unknown values. A single value becomes a dot. */
function path(values, width, height, top) {
  const step = width / Math.max(1, values.length - 1);
  return values.map((v, i) => {
    if (!known(v)) return '';
    const at = `${(i * step).toFixed(1)} ${(height - (v / top) * height).toFixed(1)}`;
    return known(values[i - 1]) ? `L${at}` : `M${at}h0`;
  }).join('');
}

const summary = (name, values, format) =>
  `${name}: current ${format(values.at(-1))}, minimum ${format(Math.min(...values))}, maximum ${format(Math.max(...values))}`;

/** Draws a small line beside a figure. */
export function spark(name, values, format) {
  const present = (values ?? []).filter(known);
  if (present.length < 3) return nothing;
  const top = Math.max(...present) || 1;
  return html`<svg class="spark" viewBox="0 -1 96 24" preserveAspectRatio="none" role="img"
    aria-label=${summary(name, present, format)}>
    ${svg`<path d=${path(values, 96, 22, top)} vector-effect="non-scaling-stroke"></path>`}</svg>`;
}

/**
 * Returns two to five round values from 0 to at least max.
 * @param {number} base 1000, or 1024 for bytes
 */
export function valueTicks(max, base) {
  const least = Math.max(max / 4, 1);
  const scale = base ** Math.floor(Math.log(least) / Math.log(base));
  const step = scale * [1, 2, 5, 10, 20, 50, 100, 200, 500, base].find(n => n * scale >= least);
  return Array.from({ length: Math.max(1, Math.ceil(max / step)) + 1 }, (_, i) => i * step);
}

/** Returns at most six round local times between from and to, in milliseconds. */
export function timeTicks(from, to) {
  const step = [2, 10, 60, 240].map(minutes => minutes * 60_000).find(ms => (to - from) / ms < 6);
  const zone = new Date(to).getTimezoneOffset() * 60_000;
  const ticks = [];
  for (let at = Math.ceil((from - zone) / step) * step + zone; at <= to; at += step) ticks.push(at);
  return ticks;
}

/**
 * Draws a chart. Its legend shows the values under the pointer or the keyboard cursor, or else the latest ones.
 * @param {Layout} layout
 * @param {History} [history] undefined while it is loading, or if there is a problem
 * @param {string} [problem]
 */
export function chart(page, layout, history, problem) {
  if (!history?.points.length) {
    return html`<figure class="chart"><figcaption><b>${layout.name}</b></figcaption>
      <p class="plot quiet">${history ? 'No data for this period.' : problem ?? 'Loading…'}</p></figure>`;
  }
  const { from, to, step_ms: step } = history;
  const slots = Array.from({ length: (to - from) / step + 1 });
  for (const point of history.points) slots[(point.at - from) / step] = point;
  const cursor = cursorOf(page, layout.name, history);
  const at = cursor.at ?? history.points.at(-1).at;
  const point = slots[(at - from) / step];
  const lines = Object.entries(layout.lines).map(([field, label]) => ({
    label, values: slots.map(p => p?.[field]), shown: point ? layout.unit.format(point[field]) : none }));
  const remark = point ? (point.partial ? ', incomplete' : '') : ', no data';
  const readout = `${moment(at)}${remark}: ${lines.map(l => `${l.label} ${l.shown}`).join(', ')}`;
  return html`<figure class="chart">
    <figcaption><b>${layout.name}</b>
      ${lines.map((l, i) => html`<span class="line-${i}">${l.label} <b>${l.shown}</b></span>`)}
      <time>${moment(at)}${remark}</time></figcaption>
    <div class="plot" tabindex="0" role="slider" aria-label="${layout.name} over time"
      aria-valuemin=${from} aria-valuemax=${to} aria-valuenow=${at} aria-valuetext=${readout}
      aria-description=${lines.map(l => summary(l.label, l.values.filter(known), layout.unit.format)).join('. ')}
      @pointermove=${cursor.point} @pointerdown=${cursor.point} @pointerleave=${cursor.leave}
      @focus=${() => cursor.move(at)} @blur=${cursor.clear} @keydown=${e => cursor.key(e, at)}>
      ${plot(lines, layout.unit, history, cursor.at)}</div>
  </figure>`;
}

/** Returns the time that the user has selected in a chart, and the event handlers that change it. */
function cursorOf(page, name, { from, to, step_ms: step, points }) {
  const cursors = page.state.cursors ??= {};
  const snap = at => Math.min(to, Math.max(from, Math.round(at / step) * step));
  const move = at => {
    cursors[name] = at;
    queueMicrotask(page.draw); // a blur event can occur while the page is being drawn
  };
  return {
    at: known(cursors[name]) ? snap(cursors[name]) : undefined,
    move,
    clear: () => move(undefined),
    leave: e => e.currentTarget !== document.activeElement && move(undefined),
    point(e) {
      const box = e.currentTarget.firstElementChild.getBoundingClientRect();
      move(from + ((e.clientX - box.left) / box.width) * (to - from));
    },
    key(e, at) {
      const target = { ArrowLeft: at - step, ArrowDown: at - step, ArrowRight: at + step, ArrowUp: at + step,
        PageDown: at - 10 * step, PageUp: at + 10 * step, Home: from, End: points.at(-1).at }[e.key];
      if (!known(target)) return;
      e.preventDefault();
      e.stopPropagation();
      move(target);
    },
  };
}

/** Draws the axes, the lines and the cursor. Only the inner SVG is stretched, so that text keeps its shape. */
function plot(lines, unit, { from, to, step_ms: step }, cursor) {
  const ticks = valueTicks(Math.max(...lines.flatMap(l => l.values.filter(known))), unit.base);
  const x = at => `${((at - from) / (to - from)) * 100}%`;
  const y = value => `${100 - (value / ticks.at(-1)) * 100}%`;
  const dot = (value, i) => (known(value) ? svg`<circle class="line-${i}" cx=${x(cursor)} cy=${y(value)} r="3.5"></circle>` : nothing);
  return html`<svg aria-hidden="true">
    ${ticks.map(value => svg`<line x2="100%" y1=${y(value)} y2=${y(value)}></line>
      <text class="value" x="-8" y=${y(value)} dy="4">${unit.tick(value)}</text>`)}
    ${timeTicks(from, to).map(at => svg`<line x1=${x(at)} x2=${x(at)} y1="100%" y2="103%"></line>
      <text class="time" x=${x(at)} y="100%" dy="18">${clock(at).slice(0, 5)}</text>`)}
    <svg viewBox="0 0 1000 1000" preserveAspectRatio="none">${lines.map((l, i) => svg`
      <path class="line-${i}" d=${path(l.values, 1000, 1000, ticks.at(-1))} vector-effect="non-scaling-stroke"></path>`)}</svg>
    ${known(cursor) ? svg`<line class="cursor" x1=${x(cursor)} x2=${x(cursor)} y2="100%"></line>
      ${lines.map((l, i) => dot(l.values[(cursor - from) / step], i))}` : nothing}
  </svg>`;
}
