// An OpenID Connect provider for tests. provider.go starts it, and configures it with PUT /settings.
// Usage: node server.mjs DIRECTORY, where DIRECTORY contains node_modules.
import http from 'node:http';
import { createRequire } from 'node:module';
import { json, text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

const require = createRequire(process.argv[2] + '/from.js');
const { Provider } = await import(pathToFileURL(require.resolve('oidc-provider')));
const { createMemoryAdapter } = await import(pathToFileURL(require.resolve('oidc-provider/lib/adapters/memory_adapter.js')));

const adapter = createMemoryAdapter();
const resource = 'urn:trine:test';
const hour = 3600;

/**
 * @typedef {object} Identity A client or a user, as in provider.go.
 * @property {string[]} scopes
 * @property {number} lifetime of its access tokens, in seconds
 * @property {string} audience
 * @property {object} claims additional claims of its access tokens
 */

let settings;
let provider;
let handle;

/**
 * Returns the user to whom a token belongs, or else its client.
 * @returns {Identity}
 */
function owner(token) {
  return token.accountId ? settings.users[token.accountId] : settings.clients[token.clientId];
}

/** Sets the claims that depend on the owner. A client that requested scopes gets only those. */
function customize(ctx, token, { payload }) {
  const { scopes, audience, claims } = owner(token);
  if (token.accountId || !ctx.oidc.params.scope) payload.scope = scopes.join(' ');
  Object.assign(payload, { aud: audience }, claims);
}

/** Grants every request of a logged-in user, so that there is no consent page. */
async function grantAll({ oidc }) {
  const grant = new provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId });
  grant.addOIDCScope('openid profile offline_access');
  grant.addResourceScope(resource, 'profile');
  await grant.save();
  return grant;
}

/** @returns {object[]} the registrations of all clients */
function clients() {
  const services = Object.keys(settings.clients).map(id => ({
    client_id: id,
    client_secret: settings.secret,
    grant_types: ['client_credentials'],
    redirect_uris: [],
    response_types: [],
  }));
  const browsers = Object.entries(settings.apps).map(([id, app]) => ({
    client_id: id,
    ...app.confidential ? { client_secret: settings.secret } : { token_endpoint_auth_method: 'none' },
    grant_types: app.refresh ? ['authorization_code', 'refresh_token'] : ['authorization_code'],
    redirect_uris: app.redirects,
    post_logout_redirect_uris: app.logout ?? [],
  }));
  return [...services, ...browsers];
}

/**
 * Returns a page without the external fonts of the library's own pages.
 * @param {string} title
 * @param {string} body HTML
 */
function page(title, body) {
  return `<!doctype html><html lang="en"><title>${title}</title><h1>${title}</h1>${body}</html>`;
}

function confirmLogout(ctx, form) {
  ctx.body = page('Sign out', `${form}<button form="op.logoutForm" name="logout" value="yes">Sign out</button>`);
}

/** Replaces the provider. Sessions and refresh tokens survive, because they are in the adapter. */
function configure() {
  const lifetime = (ctx, token) => owner(token).lifetime;
  provider = new Provider(settings.issuer, {
    adapter,
    jwks: { keys: settings.keys },
    clients: clients(),
    cookies: { keys: ['test'] },
    claims: { openid: ['sub'], profile: ['name'] },
    findAccount: (ctx, sub) => settings.users[sub] && { accountId: sub, claims: () => ({ sub }) },
    loadExistingGrant: grantAll,
    issueRefreshToken: (ctx, client) => client.grantTypeAllowed('refresh_token'),
    formats: { customizers: { jwt: customize } },
    pkce: { required: () => true },
    renderError: (ctx, out) => { ctx.body = JSON.stringify(out); ctx.type = 'text'; },
    ttl: {
      AccessToken: lifetime, ClientCredentials: lifetime,
      Grant: hour, IdToken: hour, Interaction: hour, RefreshToken: hour, Session: hour,
    },
    features: {
      clientCredentials: { enabled: true },
      devInteractions: { enabled: false },
      revocation: { enabled: true },
      rpInitiatedLogout: { logoutSource: confirmLogout },
      resourceIndicators: {
        defaultResource: () => resource,
        useGrantedResource: () => true,
        getResourceServerInfo: (ctx, indicator, { clientId }) => ({
          scope: settings.clients[clientId]?.scopes.join(' ') ?? 'profile',
          accessTokenFormat: 'jwt',
        }),
      },
    },
  });
  provider.proxy = true;
  provider.use(async (ctx, next) => {
    await next();
    if (ctx.oidc?.route === 'revocation' && ctx.status === 200 && ctx.oidc.entities.RefreshToken) ctx.set('X-Revoked', '1');
  });
  provider.on('server_error', (ctx, error) => console.error(error));
  handle = provider.callback();
}

/**
 * Shows the login form, and accepts it.
 * @param {http.IncomingMessage} request
 * @param {http.ServerResponse} response
 */
async function login(request, response) {
  const form = new URLSearchParams(await text(request));
  if (form.has('cancel')) {
    return provider.interactionFinished(request, response, { error: 'access_denied' });
  }
  const accountId = form.get('username');
  if (settings.users[accountId] && form.get('password') === settings.secret) {
    return provider.interactionFinished(request, response, { login: { accountId } });
  }
  response.setHeader('Content-Type', 'text/html');
  response.end(page('Test provider', `<form method="post">
    <label>Username <input name="username" autofocus></label>
    <label>Password <input name="password" type="password"></label>
    <button>Continue</button> <button name="cancel">Cancel</button></form>`));
}

async function route(request, response) {
  if (request.url.startsWith('/interaction/')) return login(request, response);
  if (request.url !== '/settings') return handle(request, response);
  settings = await json(request);
  configure();
  response.end();
}

const server = http.createServer((request, response) => {
  route(request, response).catch(error => response.writeHead(500).end(error.stack));
});
server.keepAliveTimeout = 0;
server.listen(0, '127.0.0.1', () => console.log(`listening on 127.0.0.1:${server.address().port} ready`));
