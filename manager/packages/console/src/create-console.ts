import type { IncomingMessage, ServerResponse } from 'node:http'
import { asError, FUNCTION, optional, type Rules, readOptions, textRule } from '@leastwise/base'
import { type Reply, renderRefusal } from './html/document.ts'
import type { ConsoleManager } from './ports.ts'
import { renderRoute } from './routes.ts'

/** Options of {@link createConsole}. */
export interface ConsoleOptions<Incoming = IncomingMessage> {
  /** The result of `openManager` or of `connectManager`. */
  readonly manager: ConsoleManager
  /**
   * Decides whether a request may see the pages. It gets the request as your server passes it: Node's or Express's
   * request, or the `Request` of `fetch`. Any result but `true` refuses the request, and so does an exception.
   */
  readonly authorize: (request: Incoming) => Promise<boolean> | boolean
  /**
   * The path of the pages as your handler gets it, such as `/fleet`: without a prefix that a proxy or Next.js's
   * `basePath` removes. The default is the path at which Express has mounted them, or `/`.
   */
  readonly path?: string
  /** Returns the current time in epoch milliseconds. The default is `Date.now`. With a testbed, give its `now`. */
  readonly now?: () => number
}

/** A listener for `node:http`, and a middleware for Express. */
export interface ConsoleHandler {
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void
  /** The same pages for servers that use `Request` and `Response`, such as Hono and Next.js. */
  readonly fetch: (request: Request) => Promise<Response>
}

const PATH_PATTERN = /^(\/(?!\.\.?(\/|$))[\w.~@%-]+)*\/?$/

const PREFIX_HEADER = 'x-forwarded-prefix'

const CONSOLE_OPTIONS: Rules<ConsoleOptions> = {
  manager: {
    expected: 'the result of openManager or connectManager',
    test: (value) => typeof (value as Partial<ConsoleManager> | null)?.nodes?.list === 'function',
  },
  authorize: FUNCTION,
  path: optional(textRule('a path such as /fleet', (path) => PATH_PATTERN.test(path))),
  now: optional(FUNCTION),
}

/** The part of a request's target that follows the console's path. */
interface Target {
  readonly base: string
  readonly route: string
  readonly query: URLSearchParams
}

/** Returns null if the target is not below `base`. */
function parseTarget(base: string, target: string): Target | null {
  const [path = ''] = target.split('?', 1)
  if (path !== base && !path.startsWith(`${base}/`)) return null
  // With `location /fleet` and a `proxy_pass` that ends in a slash, nginx turns `/fleet/nodes` into `//nodes`.
  const route = path.slice(base.length).replace(/^\/\//, '/')
  return { base, route, query: new URLSearchParams(target.slice(path.length)) }
}

/** Returns the way from a page to the console's root. It is relative, because the browser may see a longer path. */
function findLinkBase({ headers }: IncomingMessage | Request, { base, route }: Target): string {
  if (route === '') return `.${base.slice(base.lastIndexOf('/'))}`
  const depth = route.split('/').length - 2
  if (depth > 0) return Array.from({ length: depth }, () => '..').join('/')
  if (base !== '' || route !== '/') return '.'
  // A proxy may turn both `/fleet` and `/fleet/` into `/`. No relative link is right for both.
  const prefix: unknown =
    typeof headers.get === 'function' ? headers.get(PREFIX_HEADER) : Reflect.get(headers, PREFIX_HEADER)
  return typeof prefix === 'string' && PATH_PATTERN.test(prefix) ? prefix.replace(/\/$/, '') : '.'
}

/** Whether `server` has another listener that could answer a request. */
const hasOtherListener = (server: unknown): boolean =>
  ((server as Partial<NodeJS.EventEmitter> | undefined)?.listenerCount?.('request') ?? 0) > 1

/**
 * Creates read-only web pages that show the nodes, secrets, services, tasks, join tokens, operators and audit trail
 * of a cluster.
 *
 * @throws TypeError if an option is missing or invalid.
 */
export function createConsole<Incoming = IncomingMessage>(options: ConsoleOptions<Incoming>): ConsoleHandler {
  const { manager, authorize, path, now = Date.now } = readOptions('createConsole', options, CONSOLE_OPTIONS)
  const ownBase = path?.replace(/\/$/, '')
  const reported = new Set<string>()
  /** Reports only the first failure of each kind, so that a stranger's requests cannot fill the log. */
  const report = (message: string, cause: unknown): void => {
    if (reported.has(message)) return
    reported.add(message)
    process.emitWarning(message, { code: 'LEASTWISE_CONSOLE', detail: asError(cause).stack })
  }

  const isAuthorized = async (request: unknown): Promise<boolean> => {
    try {
      const verdict: unknown = await authorize(request as Incoming)
      return verdict === true
    } catch (error) {
      report('The console has refused a request, because authorize has thrown.', error)
      return false
    }
  }

  const answer = async (request: IncomingMessage | Request, target: Target | null): Promise<Reply> => {
    if (target === null) return await renderRefusal(404)
    if (!(await isAuthorized(request))) return await renderRefusal(403)
    if (request.method !== 'GET' && request.method !== 'HEAD') return await renderRefusal(405)
    try {
      return await renderRoute(target.route, {
        manager,
        base: findLinkBase(request, target),
        query: target.query,
        now: now(),
      })
    } catch (error) {
      report('The console could not make a page.', error)
      return await renderRefusal(500)
    }
  }

  function listener(this: unknown, request: IncomingMessage, response: ServerResponse, next?: () => void): void {
    // An Express router removes its own prefix from `url`.
    const { baseUrl = '', originalUrl = request.url ?? '' } = request as { baseUrl?: string; originalUrl?: string }
    const target = parseTarget(ownBase ?? (PATH_PATTERN.test(baseUrl) ? baseUrl : ''), originalUrl)
    if (target === null && (next !== undefined || hasOtherListener(this))) {
      next?.()
      return
    }
    void answer(request, target).then(({ status, headers, body }) => {
      // `authorize` may have answered already, for example with a redirect to a login.
      if (!response.headersSent) response.writeHead(status, headers).end(request.method === 'HEAD' ? undefined : body)
    })
  }

  return Object.assign(listener, {
    fetch: async (request: Request): Promise<Response> => {
      const { pathname, search } = new URL(request.url)
      const { status, headers, body } = await answer(request, parseTarget(ownBase ?? '', pathname + search))
      return new Response(request.method === 'HEAD' ? null : body, { status, headers })
    },
  })
}
