// The session: who is logged in, renewal after single sign-on, and logout. The tokens stay in cookies that scripts
// cannot read.
import * as api from './api.js';

const retryDelay = 5_000;
const expiryMargin = 10_000; // the time that a request may take to reach the node

let renewAt = Infinity;
let waitFrom = Infinity; // from this time, requests wait for the renewal
let renewing;

/**
 * Returns the user who is logged in, or throws a Refusal with status 401.
 * @returns {Promise<{name: string, tags: string[]}>}
 */
export async function identify() {
  try {
    const me = await api.read(window.whoami);
    if (me.is_internal_user === false) renewAt = 0; // the first request learns the real time
    return me;
  } catch (problem) {
    // The token may have expired while the console was closed.
    if (problem.status === 401 && /session expired/.test(problem.message)) return renew();
    throw problem;
  }
}

/** Asks the node to renew the token if it is due, and returns the user. */
async function requestRenewal() {
  renewAt = Date.now() + retryDelay;
  try {
    const result = await api.read(fetch('api/login/renew', {
      method: 'POST', headers: { 'X-Trine-Console': '1' }, signal: AbortSignal.timeout(api.waitMax),
    }));
    renewAt = Date.now() + (result.renew_in ?? Infinity) * 1000;
    waitFrom = Math.max(renewAt, Date.now() + result.expires_in * 1000 - expiryMargin);
    return result.user;
  } catch (problem) {
    if (problem.status < 500 && problem.status > 0) renewAt = waitFrom = Infinity; // the session ends with its token
    throw problem;
  }
}

/** Renews one at a time, also across tabs, because a provider may revoke a refresh token that is used twice. */
function renew() {
  const run = () => navigator.locks?.request('trine-session', requestRenewal) ?? requestRenewal();
  renewing ??= run().finally(() => { renewing = undefined; });
  return renewing;
}

/** Starts a renewal when it is due. Requests wait for it only if the token is about to expire. */
api.hooks.beforeRequest = async function keepAlive() {
  if (Date.now() >= waitFrom) await api.maybe(renew());
  else if (Date.now() >= renewAt) renew().catch(() => {}); // it is retried
};

/** Ends the session, and the session at the identity provider if there is one. */
export async function logOut() {
  await renewing?.catch(() => {}); // its response would set the cookies again
  renewAt = waitFrom = Infinity;
  const result = await api.remove('login').catch(problem => {
    history.replaceState({ logoutError: `Logout was incomplete: ${problem.message}` }, '');
  });
  if (result?.location) location.assign(result.location);
  else location.reload();
}

/** Returns why the node could not end the session before this page was loaded, or ''. */
export function takeLogoutError() {
  const error = history.state?.logoutError ?? '';
  history.replaceState(null, '');
  return error;
}
