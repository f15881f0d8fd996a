// Numbers, sizes and times as people read them. What is not known is a dash.

export const none = '–';
const known = n => n !== undefined && n !== null && Number.isFinite(Number(n));
const whole = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const tenth = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });

export const count = n => (known(n) ? whole.format(n) : none);

/** "1 queue", "3 queues", "2 copies". */
export const several = (n, one, many = one + 's') => `${count(n)} ${n === 1 ? one : many}`;

const figure = n => (Math.abs(n) < 10 ? tenth : whole).format(n);

/** A rate: 54/s. */
export const rate = n => (known(n) ? `${figure(n)}/s` : none);

/** How fast a number changes: +36/s. */
export const change = n => {
  if (!known(n)) return none;
  return Math.abs(n) < 0.05 ? '0/s' : `${n > 0 ? '+' : '−'}${figure(Math.abs(n))}/s`;
};

export function bytes(n) {
  if (!known(n)) return none;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let i = 0;
  for (; Math.abs(n) >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i === 0 ? whole.format(n) : figure(n)} ${units[i]}`;
}

/** A duration of milliseconds, in its largest unit: 82 ms, 14 min, 3 days. */
export function lasting(ms) {
  if (!known(ms)) return none;
  if (ms < 1000) return `${whole.format(ms)} ms`;
  const s = ms / 1000;
  if (s < 90) return `${whole.format(s)} s`;
  if (s < 90 * 60) return `${whole.format(s / 60)} min`;
  if (s < 48 * 3600) return `${whole.format(s / 3600)} h`;
  return `${whole.format(s / 86400)} days`;
}

/** Returns a configured duration without rounding, in the largest unit that divides it: 60 h, 7 days, 1,500 ms. */
export function exactly(ms) {
  if (!known(ms)) return none;
  if (ms > 0 && ms % 86_400_000 === 0) return several(ms / 86_400_000, 'day');
  const [size, unit] = [[3_600_000, 'h'], [60_000, 'min'], [1000, 's']].find(([n]) => ms > 0 && ms % n === 0) ?? [1, 'ms'];
  return `${count(ms / size)} ${unit}`;
}

/** How long ago something was. */
export const ago = at => (known(at) ? lasting(Math.max(0, Date.now() - at)) : none);

const two = n => String(n).padStart(2, '0');

export function clock(at) {
  const d = new Date(at);
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`;
}

/** Date and time, without the date where it is today. */
export function moment(at) {
  if (!known(at)) return none;
  const d = new Date(at);
  if (d.toDateString() === new Date().toDateString()) return clock(at);
  return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${clock(at)}`;
}

/** Removes the references to command-line flags from an error that is shown next to the equivalent fields. */
export const withoutFlags = text => text.replace(/ with --\w+( and --\w+| \w+=NAME)?/g, '');

/** JSON with indents, its numbers and texts untouched; other text as it is. */
export function unfolded(text) {
  if (!/^\s*[[{]/.test(text)) return text;
  try { JSON.parse(text); } catch { return text; }
  let depth = 0, out = '';
  const line = () => '\n' + '  '.repeat(depth);
  const tokens = text.match(/"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g);
  tokens.forEach((token, i) => {
    const empty = '{['.includes(tokens[i - 1]) && '}]'.includes(token);
    if ('}]'.includes(token)) depth--;
    if ('}]'.includes(token) && !empty) out += line();
    out += token === ':' ? ': ' : token;
    if ('{['.includes(token)) depth++;
    if (token === ',' || ('{['.includes(token) && !'}]'.includes(tokens[i + 1]))) out += line();
  });
  return out;
}

/** @type {Record<string, string>} Completes the sentence "Node 3 …" for each state in which a node cannot serve clients. */
export const outages = { dead: 'is down', silent: 'is unreachable', alone: 'has no quorum' };

/** A text of the API as a sentence. */
export const sentence = text => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** Converts a time in the address to the value of a datetime-local field. */
export function localTime(text) {
  const date = new Date(text ?? NaN);
  return Number.isNaN(date.getTime()) ? '' : new Date(date - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
