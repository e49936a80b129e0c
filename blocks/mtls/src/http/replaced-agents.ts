// Packages such as `global-agent` wrap `http.request` and `https.request`, and replace the agent of each request. Their
// agents ignore `socketPath`, `createConnection` and `checkServerIdentity`.
//
// The functions here start a request that such an agent cannot take over, or repeat the checks that it has left out.

import type { ClientRequest } from 'node:http'
import type { RequestOptions } from 'node:https'
import type { TLSSocket } from 'node:tls'

/**
 * Returns Node's own `ClientRequest`. The mock libraries MSW and nock replace it with a proxy or a subclass, so this
 * looks for the class that directly extends `OutgoingMessage`. A named import would also give Node's class, but it
 * loads all of `fetch`.
 */
function findUnmockedClass(): typeof ClientRequest {
  const http = process.getBuiltinModule('node:http')
  for (let at: object | null = http.ClientRequest.prototype; at !== null; at = Reflect.getPrototypeOf(at))
    if (Reflect.getPrototypeOf(at) === http.OutgoingMessage.prototype) return at.constructor as typeof ClientRequest
  return http.ClientRequest
}

/**
 * Fails a request that gets the status 101. Otherwise Node emits neither a response nor an error for it, and ignores
 * its signal.
 */
const failOnUpgrade = (request: ClientRequest): ClientRequest =>
  request.once('upgrade', (_response, socket) => {
    socket.destroy()
    request.emit('error', Object.assign(new Error('the server has switched to another protocol'), { code: 'EPROTO' }))
  })

/** Constructs the request directly, and so passes the wrappers of `http.request` by. */
function startRequest(Request: typeof ClientRequest, given: RequestOptions, url?: URL): ClientRequest {
  const options = { ...(url && process.getBuiltinModule('node:url').urlToHttpOptions(url)), ...given }
  const http = process.getBuiltinModule('node:http')
  if (typeof options.agent === 'object') return failOnUpgrade(new Request(options))
  const { Agent } = options.protocol === 'https:' ? process.getBuiltinModule('node:https') : http
  const { createConnection } = options
  // With `agent: false`, Node would construct the class of the global agent.
  const agent = Object.assign(new Agent(), createConnection && { createConnection })
  return failOnUpgrade(new Request({ ...options, agent }))
}

/** Starts a request whose agent, socket or route must not be replaced. An application's HTTP mock does not see it. */
export const requestOnOwnRoute = (options: RequestOptions, url?: URL): ClientRequest =>
  startRequest(findUnmockedClass(), options, url)

/** As {@link requestOnOwnRoute}, for a server that an application's test may mock, such as Vault. */
export const mockableRequestOnOwnRoute = (options: RequestOptions, url: URL): ClientRequest =>
  startRequest(process.getBuiltinModule('node:http').ClientRequest, options, url)

/**
 * Starts a request whose agent the application may replace, as for its proxy. If that agent has left out the checks of
 * the server's certificate, they run here, before the first byte is sent.
 */
export function verifyOnAnyRoute(
  send: (options: RequestOptions) => ClientRequest,
  options: RequestOptions,
): ClientRequest {
  // The checks are repeated only for a request that asks for them explicitly.
  if (options.rejectUnauthorized !== true) return failOnUpgrade(send(options))
  const { checkServerIdentity: check, servername = '' } = options
  // The wrapper below notes whether the agent has run the check of the server's name. If not, `refusalOf` runs it.
  let isChecked = check === undefined
  const checkServerIdentity: NonNullable<typeof check> = (name, certificate) => {
    isChecked = true
    return check?.(name, certificate)
  }
  const request = send(isChecked ? options : { ...options, checkServerIdentity })
  const refusalOf = (socket: TLSSocket): Error | undefined => {
    const code: unknown = socket.authorizationError
    if ((code ?? null) !== null)
      return Object.assign(new Error('the certificate of the server is not trusted'), { code })
    // A request to an IP address has an empty server name.
    const name = servername === '' ? request.host : servername
    return isChecked ? undefined : checkServerIdentity(name, socket.getPeerCertificate(true))
  }
  return failOnUpgrade(request).once('socket', (socket) => {
    // A reused connection has no new handshake.
    if (request.reusedSocket) return
    socket.prependOnceListener('secureConnect', function (this: TLSSocket) {
      const refusal = refusalOf(this)
      if (refusal !== undefined) socket.destroy(refusal)
    })
  })
}

/** The values of an environment variable that `global-agent` reads as true. */
const TRUE_VALUE = /^\s*(?:true|t|yes|y|on|1)\s*$/i

/**
 * Returns further options for a request that the application sends with one of our agents, if `global-agent` may
 * replace that agent. Our agents ignore these options. With any other agent, the options fail each handshake. So the
 * request never goes out without our checks.
 */
export function refuseOtherAgents(): Pick<RequestOptions, 'ca' | 'rejectUnauthorized' | 'servername'> {
  // Its `bootstrap` sets the global variable. Its `createGlobalProxyAgent` sets only the global agent.
  const isLoaded =
    'GLOBAL_AGENT' in globalThis || 'mustUrlUseProxy' in Object(process.getBuiltinModule('node:https').globalAgent)
  const isForced = isLoaded && TRUE_VALUE.test(process.env['GLOBAL_AGENT_FORCE_GLOBAL_AGENT'] ?? 'true')
  // No root is trusted, and no certificate has this name.
  return isForced ? { ca: [], rejectUnauthorized: true, servername: 'agent-was-replaced.invalid' } : {}
}
