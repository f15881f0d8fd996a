// Lines over time, as SVG: what can be seen is also said.
import { html, svg, nothing } from './lit/lit-html.js';
import { clock } from './text.js';

const known = v => v !== undefined && v !== null;

/** Points of a line within a box; a gap where nothing is known. */
function path(values, width, height, top) {
  const step = width / Math.max(1, values.length - 1);
  let pen = 'M';
  return values.map((v, i) => {
    if (!known(v)) { pen = 'M'; return ''; }
    const at = `${pen}${(i * step).toFixed(1)} ${(height - 1 - (v / top) * (height - 2)).toFixed(1)}`;
    pen = 'L';
    return at;
  }).join('');
}

const spoken = (name, values, format) =>
  `${name}: current ${format(values.at(-1))}, minimum ${format(Math.min(...values))}, maximum ${format(Math.max(...values))}`;

/** A small line beside a figure. */
export function spark(name, values, format) {
  const there = (values ?? []).filter(known);
  if (there.length < 3) return nothing;
  const top = Math.max(...there) || 1;
  return html`<svg class="spark" viewBox="0 0 96 24" preserveAspectRatio="none" role="img" aria-label=${spoken(name, there, format)}>
    ${svg`<path d=${path(values, 96, 24, top)} vector-effect="non-scaling-stroke"></path>`}</svg>`;
}

/*
 * chart(page, { name, points: [{ at, … }], lines: [{ name: 'In', of: p => p.in }], format })
 * The values at the pointer stand in the legend; without one, the last.
 */
export function chart(page, { name, points, lines, format }) {
  if (!points || points.length < 3) return html`<p class="quiet">${name}: not enough data yet.</p>`;
  const series = lines.map(l => points.map(l.of));
  const top = Math.max(...series.flat().filter(known), 0) || 1;
  const at = page.state['chart ' + name];
  const shown = Math.min(at ?? points.length - 1, points.length - 1);
  const point = e => {
    const box = e.currentTarget.getBoundingClientRect();
    page.state['chart ' + name] = Math.round(((e.clientX - box.left) / box.width) * (points.length - 1));
    page.draw();
  };
  const leave = () => { delete page.state['chart ' + name]; page.draw(); };
  const x = (shown / (points.length - 1)) * 600;
  return html`<figure class="chart">
    <figcaption><b>${name}</b>${lines.map((l, i) => html`<span class="line-${i}">${l.name}
      <b>${format(series[i][shown])}</b></span>`)}<time>${at === undefined ? '' : clock(points[shown].at)}</time></figcaption>
    <svg viewBox="0 0 600 120" preserveAspectRatio="none" role="img" @pointermove=${point} @pointerleave=${leave}
      aria-label=${lines.map((l, i) => spoken(l.name, series[i].filter(known), format)).join('. ')}>
      ${svg`<path class="grid" d="M0 1H600M0 60H600M0 119H600" vector-effect="non-scaling-stroke"></path>
        ${series.map((s, i) => svg`<path class=${'line-' + i} d=${path(s, 600, 120, top)} vector-effect="non-scaling-stroke"></path>`)}
        ${at === undefined ? nothing : svg`<path class="grid" d=${`M${x} 0V120`} vector-effect="non-scaling-stroke"></path>`}`}</svg>
    <footer><time>${clock(points[0].at)}</time><span>max ${format(top)}</span><time>${clock(points.at(-1).at)}</time></footer>
    ${points.some(p => p.partial) ? html`<p class="quiet">Data from at least one node is missing for part of this period.</p>` : nothing}
  </figure>`;
}
