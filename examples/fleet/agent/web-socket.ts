// The machine's way to the application, which may lead through a company's proxy and a web firewall.
import { globalAgent } from 'node:https'
import { WebSocket } from 'ws'

const HANDSHAKE_LIMIT_MS = 10_000

export function openWebSocket(url: string): WebSocket {
  return new WebSocket(url, {
    // Only Node's global agent follows NODE_USE_ENV_PROXY. It also refuses a redirect to an address without TLS.
    agent: url.startsWith('wss:') ? globalAgent : undefined,
    // Some firewalls refuse a request without this header.
    headers: { 'user-agent': 'fleet-agent' },
    // The application may move. A redirect is safe, because the identity verifies the server inside the WebSocket.
    followRedirects: true,
    handshakeTimeout: HANDSHAKE_LIMIT_MS,
  })
}

/**
 * Returns advice if curl would use a proxy that Node ignores. The agent does not turn the proxy on by itself: Node
 * reads NO_PROXY more narrowly than curl does, so machines that can connect only directly would fail.
 */
export function adviceOnProxy(env: NodeJS.ProcessEnv): string | undefined {
  const firstValueOf = (...names: string[]): string | undefined => names.map((name) => env[name]).find(Boolean)
  const proxy = firstValueOf('https_proxy', 'HTTPS_PROXY')
  if (proxy === undefined && firstValueOf('all_proxy', 'ALL_PROXY') === undefined) return undefined

  if (!/^https?:\/\//.test(proxy ?? ''))
    return 'to use a proxy, give HTTPS_PROXY the form http://HOST:PORT, and set NODE_USE_ENV_PROXY=1'
  const isTurnedOn = Reflect.get(globalAgent.options, 'proxyEnv') !== undefined
  return isTurnedOn ? undefined : 'to use the proxy in HTTPS_PROXY, set NODE_USE_ENV_PROXY=1'
}
