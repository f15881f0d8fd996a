// The login page: single sign-on, a password form, or both.
import { html, nothing } from './lit/lit-html.js';
import * as api from './api.js';
import { icon } from './parts.js';

/** The response of GET api/login, which says how users log in; null while it is loading. */
let methods;
/** Why the last single sign-on failed. */
const ssoError = takeError();

/** Returns and deletes the error that the node left when the browser returned from the identity provider. */
function takeError() {
  const value = document.cookie.match(/(?:^|; )trine-login-error=([^;]*)/)?.[1];
  if (!value) return '';
  document.cookie = 'trine-login-error=; Path=/; Max-Age=0';
  try {
    return `Single sign-on failed: ${decodeURIComponent(value)}.`;
  } catch {
    return 'Single sign-on failed.';
  }
}

/**
 * Returns the login page.
 * @param {{wrong?: string}} app holds the last error
 * @param {(user?: object) => Promise<void>} begin shows the console to a user, or redraws this page
 */
export function login(app, begin) {
  if (methods === undefined) loadMethods(app, begin);
  if (!methods) return html`<main class="login" aria-busy="true"></main>`;
  const sso = methods.oauth_enabled;
  const password = !methods.disable_basic_auth && !methods.oauth_disable_basic_auth;
  const error = html`<p class="wrong" role="alert">${app.wrong ?? ''}</p>`;
  return html`<main class="login"><form @submit=${e => submitPassword(e, app, begin)}>
    <h1>${icon('logo')} Trine</h1>
    ${sso ? error : nothing}
    ${sso ? html`<button type="button" class="main" autofocus @click=${() => signOn(app, begin)}>
      Log in with single sign-on</button>` : nothing}
    ${sso && password ? html`<p class="quiet or">or as a local user</p>` : nothing}
    ${password ? passwordFields(!sso) : nothing}
    ${sso || password ? nothing : html`<p>Passwords are disabled, and single sign-on is not configured.</p>`}
    ${sso ? nothing : error}
    ${password ? html`<button class=${sso ? '' : 'main'}>Log in</button>` : nothing}
  </form></main>`;
}

/** @param {boolean} focus whether the username gets the focus */
function passwordFields(focus) {
  return html`
    <label class="field"><span>Username</span>
      <input name="username" autocomplete="username" required ?autofocus=${focus} spellcheck="false" autocapitalize="off"></label>
    <label class="field"><span>Password</span>
      <input name="password" type="password" autocomplete="current-password" required></label>`;
}

async function loadMethods(app, begin) {
  methods = null;
  app.wrong ||= ssoError;
  try {
    methods = await api.get('login');
  } catch (problem) {
    methods = {}; // the node is starting
    if (problem.status >= 500) app.wrong ||= problem.message;
  }
  await begin(undefined);
  document.querySelector('[autofocus]')?.focus();
}

/** Leaves for the identity provider, which returns to the current page. */
async function signOn(app, begin) {
  if (methods.oauth_initiated_logon_type === 'idp_initiated') {
    location.assign(methods.oauth_provider_url);
    return;
  }
  const form = new URLSearchParams({ url: location.href });
  if (ssoError) form.set('reauthenticate', 'true');
  try {
    location.assign((await api.post('login/sso', form)).location);
  } catch (problem) {
    app.wrong = `Single sign-on failed: ${problem.message}.`;
    await begin(undefined);
  }
}

/** @param {SubmitEvent} e */
async function submitPassword(e, app, begin) {
  e.preventDefault();
  const form = new FormData(e.target);
  try {
    const { user } = await api.post('login', new URLSearchParams(form));
    app.wrong = '';
    await begin(user);
  } catch (problem) {
    app.wrong = reason(problem, form.get('username'));
    await begin(undefined);
  }
}

function reason(problem, name) {
  if (/localhost only/.test(problem.message)) return `User "${name}" can only log in from localhost.`;
  if (/invalid username or password/.test(problem.message)) return 'Invalid username or password.';
  if (/Not management user/.test(problem.message)) {
    return `User "${name}" cannot use the console. It requires the management, policymaker, monitoring or administrator tag.`;
  }
  return problem.message;
}
