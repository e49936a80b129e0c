import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'

const COOKIE_NAME = 'leastwise-console'
const RANDOM_BYTES = 16

/** The port is not checked, so that `ssh -L` can forward another port. */
const LOOPBACK_HOST_PATTERN = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/i

/** Decides which requests may see the pages of `leastwise console`. */
export interface ConsoleAccess {
  /**
   * The random path of the pages. A browser sends a cookie to every port of a host, but only below the cookie's path.
   * So another server on this machine does not get the cookie.
   */
  readonly path: string
  /** Returns the path and query of the link that works now. */
  readonly link: () => string
  /**
   * Exchanges the key in a request's URL for a cookie, and replaces the key. A key works once, because the link stays
   * in the browser's history.
   *
   * @returns The value for `Set-Cookie`; null if the request has no valid key.
   */
  readonly redeem: (request: IncomingMessage) => string | null
  readonly hasCookie: (request: IncomingMessage) => boolean
}

const createRandomText = (): string => randomBytes(RANDOM_BYTES).toString('hex')

function isSameText(given: string, expected: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(expected)]
  return a.length === b.length && timingSafeEqual(a, b)
}

/** A web site can point its own name at 127.0.0.1 (DNS rebinding). Its requests then have that name in `Host`. */
const isForLoopback = ({ headers }: IncomingMessage): boolean => LOOPBACK_HOST_PATTERN.test(headers.host ?? '')

export function createConsoleAccess(): ConsoleAccess {
  const [path, cookie] = [`/${createRandomText()}`, `${COOKIE_NAME}=${createRandomText()}`]
  let key = createRandomText()
  const link = (): string => `${path}/?key=${key}`
  return {
    path,
    link,
    redeem: (request) => {
      if (request.method !== 'GET' || !isForLoopback(request) || !isSameText(request.url ?? '', link())) return null
      key = createRandomText()
      // With `Strict`, a browser withholds the cookie at each reload of a page that a link on another site has opened.
      return `${cookie}; Path=${path}; HttpOnly; SameSite=Lax`
    },
    hasCookie: (request) =>
      isForLoopback(request) && (request.headers.cookie ?? '').split(';').some((one) => isSameText(one.trim(), cookie)),
  }
}
