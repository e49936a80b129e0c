// Finds the forward proxy for a URL in the environment variables.

import { isIP } from 'node:net'
import { USER_AGENT_HEADER } from '@leastwise/base/user-agent.ts'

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
export function portOf({ port, protocol }: URL): number {
  if (port !== '') return Number(port)
  return /^(?:https|wss):$/.test(protocol) ? 443 : 80
}

/** Returns a host and its parent domains. For `a.example.com`, these are that name, `example.com` and `com`. */
function withParentDomains(hostname: string): readonly string[] {
  const labels = isIP(hostname) === 0 ? hostname.replace(/\.$/, '').split('.') : []
  return [hostname, ...labels.map((_, start) => labels.slice(start).join('.'))]
}

/** Whether `NO_PROXY` lists the URL's host. A name also covers its subdomains, as in curl and Go. */
function isListedInNoProxy(url: URL): boolean {
  const names = withParentDomains(url.hostname)
  const entries = readVariable('no_proxy')?.toLowerCase().split(/[,\s]/) ?? []
  return entries.some((entry) => {
    // An entry is `HOST` or `HOST:PORT`. A host that begins with `.` or `*` matches the end of a name.
    const [, host = entry, port] = /^(.+):(\d+)$/.exec(entry) ?? []
    if (port !== undefined && Number(port) !== portOf(url)) return false
    const isSuffix = /^[.*]/.test(host)
    if (!isSuffix) return names.includes(host)
    const suffix = host.replace(/^\*/, '')
    return names.some((name) => name.endsWith(suffix))
  })
}

/**
 * Reads `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`. Returns null if they name no proxy for the URL, and
 * `'invalid'` if the value is not the URL of an HTTP proxy.
 */
export function findProxy(url: URL): ProxyAddress | 'invalid' | null {
  // `protocol` ends with a colon, which the variable's name lacks.
  const proxyText = readVariable(`${url.protocol.slice(0, -1)}_proxy`) ?? readVariable('all_proxy')
  if (proxyText === undefined || url.hostname === '' || isListedInNoProxy(url)) return null
  try {
    const proxy = new URL(proxyText.includes('://') ? proxyText : `http://${proxyText}`)
    // An `@` after the host shows a password with an unescaped `/`, `?` or `#`. The parser has then taken the
    // credentials for the host and the port.
    const hasBrokenLogin = `${proxy.pathname}${proxy.search}${proxy.hash}`.includes('@')
    if (!/^https?:$/.test(proxy.protocol) || hasBrokenLogin) return 'invalid'
    const login = decodeURIComponent(`${proxy.username}:${proxy.password}`)
    const authorization =
      login === ':' ? {} : { 'Proxy-Authorization': `Basic ${Buffer.from(login).toString('base64')}` }
    return { origin: proxy.origin, headers: { ...USER_AGENT_HEADER, ...authorization } }
  } catch {
    // The parser's error is dropped, because it quotes the password.
    return 'invalid'
  }
}
