// Calls of the HTTP API. All are relative, so that the console also works behind a path prefix.

export const waitMax = 15_000;

/** session.js sets beforeRequest, which renews the session if necessary. */
export const hooks = { beforeRequest: async () => {} };

/** An error response. Status 0 means that the node did not respond. */
export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {string} reason
   * @param {import('./plan.js').Change[]} [done] the changes that were made before the request failed
   */
  constructor(status, reason, done = []) {
    super(reason);
    this.status = status;
    this.done = done;
  }

  /** Whether the node responds, but lacks other nodes that the request needs. */
  get isOutage() { return this.status === 503 || this.status === 504; }
}

/**
 * Sends a request, and returns the response's body. It throws a Refusal if the request fails.
 * @param {string} method
 * @param {string} path relative to /api/
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 * @param {number} [timeout] in milliseconds
 * @returns {Promise<any>}
 */
export async function call(method, path, body, signal, timeout = waitMax) {
  // Browsers resolve these parts of a path even if they are escaped, so the request would reach another object.
  if (path.split('?')[0].split('/').some(name => name === '.' || name === '..')) {
    throw new Refusal(400, 'A browser cannot address an object named "." or "..". Use the trine command instead.');
  }
  await hooks.beforeRequest();
  const asItIs = body instanceof URLSearchParams || body instanceof Blob; // these know their type
  const signals = [AbortSignal.timeout(timeout), signal].filter(s => s !== undefined);
  const headers = { 'X-Trine-Console': '1' };
  if (body !== undefined && !asItIs) headers['Content-Type'] = 'application/json';
  return read(fetch('api/' + path, {
    method, headers, signal: AbortSignal.any(signals), cache: 'no-store',
    body: body === undefined || asItIs ? body : JSON.stringify(body),
  }), signal);
}

/** What a request that is under way is answered. */
export async function read(request, signal) {
  let answer, text;
  try {
    answer = await request;
    text = await answer.text();
  } catch (e) {
    if (signal?.aborted) throw e;
    throw new Refusal(0, 'This node is not responding.');
  }
  let said = text;
  try { said = text && JSON.parse(text); } catch { /* plain text is shown as it is */ }
  if (answer.ok) return said;
  // RabbitMQ's API says 401 also to who is logged in and may not do this.
  throw new Refusal(said?.error === 'not_authorised' ? 403 : answer.status, sentence(answer, said), said?.done);
}

function sentence(answer, said) {
  const reason = typeof said === 'object' ? said.message ?? said.reason ?? said.error : said;
  return String(reason || `The server returned ${answer.status} ${answer.statusText}`.trim());
}

/** Returns a path without its empty parameters, which stand for filters that are not set. */
function withoutEmpty(path) {
  const [base, query = ''] = path.split('?');
  const kept = query.split('&').filter(parameter => parameter && !parameter.endsWith('='));
  return kept.length ? `${base}?${kept.join('&')}` : base;
}

export const get = (path, signal) => call('GET', withoutEmpty(path), undefined, signal);
export const post = (path, body, signal) => call('POST', path, body, signal);
export const put = (path, body) => call('PUT', path, body);
export const patch = (path, body) => call('PATCH', path, body);
export const remove = (path, body) => call('DELETE', path, body);

/** A part of a path: %2F for the virtual host /. */
export const part = encodeURIComponent;

/** What a call answers, or undefined where this user or this release has no such answer. */
export async function maybe(answer) {
  try {
    return await answer;
  } catch (e) {
    if ([400, 401, 403, 404, 405].includes(e.status)) return undefined;
    throw e;
  }
}
