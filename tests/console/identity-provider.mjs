// A real OpenID Connect provider, npm's oidc-provider, with a login page that accepts the accounts below.
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'

const tools = createRequire(join(process.env.RAFTSMAN_CONSOLE_TOOLS ?? import.meta.dirname, 'here.js'))
const { default: Provider } = await import(pathToFileURL(tools.resolve('oidc-provider')))

export const CLIENT_SECRET = 'a secret with ~ + and :'
/** The groups of each account. */
const ACCOUNTS = { 'admin-user': ['admins'], 'trade-user': ['trade', 'staff'], 'sales-user': ['<b>sales</b>'] }
const LOGIN_PAGE = '<!doctype html><title>Provider</title><form method="post"><label>Account <input name="account"></label><button>Continue</button></form>'

/** The type of key that each signature algorithm needs. The default is RSA. */
const KEY_TYPES = { ES256: ['ec', { namedCurve: 'P-256' }], ES384: ['ec', { namedCurve: 'P-384' }], EdDSA: ['ed25519'] }

function configuration(redirectUrls, algorithm) {
  const { privateKey } = generateKeyPairSync(...(KEY_TYPES[algorithm] ?? ['rsa', { modulusLength: 2048 }]))
  return {
    clients: [{ client_id: 'raftsman', client_secret: CLIENT_SECRET, redirect_uris: redirectUrls, id_token_signed_response_alg: algorithm }],
    jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }] },
    enabledJWA: { idTokenSigningAlgValues: [algorithm] },
    pkce: { required: () => true },
    cookies: { keys: ['only for tests'] },
    // By default this provider puts these claims in UserInfo and not in the ID token.
    claims: { profile: ['preferred_username', 'groups'], email: ['email'] },
    findAccount: (_, name) => ({ accountId: name, claims: () => ({ sub: name, preferred_username: name, groups: ACCOUNTS[name] }) }),
    features: { devInteractions: { enabled: false } },
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
  }
}

/** Shows the login page, and consents on the person's behalf. */
async function interact(provider, request, response) {
  const { prompt, session, params } = await provider.interactionDetails(request, response)
  if (prompt.name === 'login' && request.method === 'GET') return response.writeHead(200, { 'content-type': 'text/html' }).end(LOGIN_PAGE)
  if (prompt.name === 'login') return provider.interactionFinished(request, response, { login: { accountId: new URLSearchParams(await text(request)).get('account') } })
  const grant = new provider.Grant({ accountId: session.accountId, clientId: params.client_id })
  grant.addOIDCScope(params.scope)
  return provider.interactionFinished(request, response, { consent: { grantId: await grant.save() } })
}

/** Starts the provider. Its host is `localhost`, so that a browser treats it and a console at 127.0.0.1 as different sites. */
export async function identityProvider(redirectUrls) {
  let provider
  let serve
  const server = createServer((request, response) => (request.url.startsWith('/interaction/') ? interact(provider, request, response) : serve(request, response)))
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  const issuer = `http://localhost:${server.address().port}`
  /** Replaces the only signing key. */
  const rotateKey = (algorithm) => {
    provider = new Provider(issuer, configuration(redirectUrls, algorithm))
    serve = provider.callback()
  }
  rotateKey('RS256')
  const stop = () => {
    server.close()
    server.closeAllConnections()
  }
  return { issuer, rotateKey, stop }
}
