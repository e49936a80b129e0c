// Checks the option `url`, and fails over between its servers. A refusal by a verified manager is final, unless it
// depends on that server's clock. Any other failure leads to the next server.

import { asError, errorCodeOf } from '@leastwise/base'
import { unreachable } from '@leastwise/mtls/streams/stream-tunnel.ts'
import { OUTDATED } from '@leastwise/protocol/links/block-links.ts'
import { isFinalRefusal, isRefusal, type Server } from './send-message.ts'

/** A server during one request. */
export interface ListedServer extends Server {
  /** The origins that the request goes on to if this server fails. */
  readonly untried: readonly string[]
  /** Makes one of these the next server of this request, and the first one of later requests. */
  readonly chooseNext: (origin: string) => void
}

export interface AskServers {
  /** Runs a request at one server after another, until one has answered or refused it. */
  <Result>(attempt: (server: ListedServer) => Promise<Result>, signal: AbortSignal): Promise<Result>
  /** Lets later requests begin with the next server, unless another request has left this one already. */
  readonly leave: (origin: string) => void
}

/** Whether a failure may pass by itself. */
export const isOutage = (error: unknown): boolean =>
  errorCodeOf(error) === 'MANAGER_UNREACHABLE' || (Object(error) as Partial<Error>).name === 'TimeoutError'

/** Returns the error of a request that has failed at each server. A server that has answered explains the most. */
function failureOfAll(errors: readonly unknown[]): unknown {
  const answer = errors.find(isRefusal) ?? errors.find((error) => !isOutage(error))
  const outages = errors.filter(isOutage).map((error) => asError(error))
  // An outage without a cause is a response, such as the status 503.
  const outage = outages.find(({ cause }) => cause === undefined) ?? outages[0]
  if (answer === undefined || outage === undefined) return answer ?? outage
  // The caller retries only after an outage. So this is one, or a wrong server would end the wait for a right one.
  return unreachable(`${asError(answer).message}; also, ${outage.message}`, answer)
}

/** Says what is wrong with a URL, or returns null. It quotes nothing, because a URL may have a password. */
function problemOf(text: string): string | null {
  if (text === '') return 'is empty; give the address of the server'
  // A comma is valid in a host name. It comes from a list in one environment variable.
  if (text.includes(',')) return 'has a comma; split the list into an array'
  if (/^["'`]/.test(text)) return 'is in quotes; remove them'
  const url = URL.canParse(text) ? new URL(text) : null
  if (url?.protocol !== 'https:') {
    if (/^https:/i.test(text))
      return /\s/.test(text)
        ? 'has a space; remove it, or give an array'
        : 'has no valid host and port; correct them, and put an IPv6 address in brackets'
    return text.includes('://')
      ? 'has another scheme; begin it with https://, also with connect'
      : 'has no scheme; begin it with https://'
  }
  if (url.username + url.password !== '') return 'has a user or a password; remove them'
  if (url.pathname !== '/') return 'has a path; remove it, also with connect'
  // The comma was written as `%2C`, which the parser has decoded. This call returns the message for a comma.
  if (url.host.includes(',')) return problemOf(url.origin)
  return url.href === `${url.origin}/` ? null : 'has a query or a fragment; remove it'
}

function originOf(givenUrl: unknown, name: string): string {
  const text = typeof givenUrl === 'string' || givenUrl instanceof URL ? String(givenUrl).trim() : null
  const noText =
    givenUrl === undefined
      ? 'is missing; give the address of a server of serveHttps, or ca on that server, or renew for your own transport'
      : 'is neither a string nor a URL'
  const problem = text === null ? noText : problemOf(text)
  if (problem !== null)
    throw new TypeError(`openIdentity: url must be an https: origin or an array of them, but ${name} ${problem}`)
  return new URL(String(text)).origin
}

function originsOf(url: unknown): readonly string[] {
  if (!Array.isArray(url)) return [originOf(url, 'url')]
  // The empty text makes `originOf` throw, with the message that the array is empty.
  if (url.length === 0) return [originOf('', 'the array')]
  return [...new Set(Array.from(url, (item, index) => originOf(item, `item ${index + 1}`)))]
}

/**
 * Returns the failover between the servers of the option `url`. It stays with the last server that has answered.
 *
 * @throws TypeError for any other value of that option.
 */
export function openServerList(url: unknown): AskServers {
  const origins = originsOf(url)
  let currentIndex = 0
  const leave = (origin: string): void => {
    if (origins[currentIndex] === origin) currentIndex = (currentIndex + 1) % origins.length
  }
  const ask = async <Result>(
    attempt: (server: ListedServer) => Promise<Result>,
    signal: AbortSignal,
  ): Promise<Result> => {
    const untried = [...origins.slice(currentIndex), ...origins.slice(0, currentIndex)]
    const chooseNext = (origin: string): void => {
      untried.unshift(...untried.splice(untried.indexOf(origin), 1))
      currentIndex = origins.indexOf(origin)
    }
    const errors: unknown[] = []
    while (untried.length > 0) {
      const origin = untried.shift() ?? ''
      const index = origins.indexOf(origin)
      const isLeft = (): boolean => index !== currentIndex
      try {
        const result = await attempt({ origin, hasOthers: origins.length > 1, isLeft, untried, chooseNext })
        // Only a request that has failed over changes the current server. Otherwise a long request could lead back to
        // a server that another request has left meanwhile.
        if (errors.length > 0) currentIndex = index
        return result
      } catch (error) {
        if (isFinalRefusal(error)) throw error
        errors.push(error)
        // The server is left even if the caller's time has run out. The exception is `OUTDATED`: the caller has aborted
        // only because it wants to send another request, which is no fault of the server.
        if (signal.reason !== OUTDATED) leave(origin)
        if (signal.aborted) break
      }
    }
    throw failureOfAll(errors)
  }
  return Object.assign(ask, { leave })
}
