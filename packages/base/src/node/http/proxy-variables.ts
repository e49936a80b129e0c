// Finds the forward proxy for a URL in the environment variables.

import { isIP } from 'node:net'
import { USER_AGENT_HEADER } from '../../user-agent.ts'

/** The address of a forward proxy. */
export interface ProxyAddress {
  /** Scheme, host and port, without credentials. */
  readonly origin: string
  /** The headers of each `CONNECT` request. They hold the credentials. */
  readonly headers: Readonly<Record<string, string>>
}

/** The lower-case variable wins over the upper-case one. An empty variable counts as not set. */
const readVariable = (name: string): string | undefined =>
  [process.env[name], process.env[name.toUpperCase()]].find((value) => value !== undefined && value !== '')

/** Returns the URL's port, or the default port of its scheme. */
export const portOf = ({ port, protocol }: URL): number =>
  port === '' ? (/^(?:https|wss):$/.test(protocol) ? 443 : 80) : Number(port)

/** Whether `NO_PROXY` lists the URL's host. A name also covers its subdomains, as in curl and Go. */
function isListedInNoProxy(url: URL): boolean {
  const labels = isIP(url.hostname) === 0 ? url.hostname.replace(/\.$/, '').split('.') : []
  // For `a.example.com`, these are that name, `example.com` and `com`.
  const names = [url.hostname, ...labels.map((_, at) => labels.slice(at).join('.'))]
  return (readVariable('no_proxy')?.toLowerCase().split(/[,\s]/) ?? []).some((entry) => {
    const [, host = entry, port] = /^(.+):(\d+)$/.exec(entry) ?? []
    if (port !== undefined && Number(port) !== portOf(url)) return false
    const isSuffix = /^[.*]/.test(host)
    return names.some((name) => (isSuffix ? name.endsWith(host.replace(/^\*/, '')) : name === host))
  })
}

/**
 * Reads `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`. Returns null if they name no proxy for the URL, and
 * `'invalid'` if the value is not the URL of an HTTP proxy.
 */
export function findProxy(url: URL): ProxyAddress | 'invalid' | null {
  // `protocol` ends with a colon, which the variable's name lacks.
  const named = readVariable(`${url.protocol.slice(0, -1)}_proxy`) ?? readVariable('all_proxy')
  if (named === undefined || url.hostname === '' || isListedInNoProxy(url)) return null
  try {
    const proxy = new URL(named.includes('://') ? named : `http://${named}`)
    // An `@` after the host shows a password with an unescaped `/`, `?` or `#`. The parser has then taken the
    // credentials for the host and the port.
    if (!/^https?:$/.test(proxy.protocol) || `${proxy.pathname}${proxy.search}${proxy.hash}`.includes('@'))
      return 'invalid'
    const login = decodeURIComponent(`${proxy.username}:${proxy.password}`)
    const authorization =
      login === ':' ? {} : { 'Proxy-Authorization': `Basic ${Buffer.from(login).toString('base64')}` }
    return { origin: proxy.origin, headers: { ...USER_AGENT_HEADER, ...authorization } }
  } catch {
    // The parser's error is dropped, because it quotes the password.
    return 'invalid'
  }
}
