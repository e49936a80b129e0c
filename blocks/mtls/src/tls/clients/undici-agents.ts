// Creates the agents of `undici` with which `fetch` uses the current certificate of an identity.
//
// `hot` opens the TLS connections with that certificate.

import { checkClientSettings, copySettings, readField, readOptions } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { DIAL_SETTINGS, type DialSettings } from '../options/stock-settings.ts'
import type { ManagerServerName } from '../options/tls-options.ts'
import type { Dialer } from '../renewal/hot-tls-types.ts'
import { type ClosableDispatcher, type Connector, createDispatcher } from './hot-dispatcher.ts'

/** The part of the module `undici` that this package uses. Pass the whole module. */
export interface UndiciModule<Dispatcher> {
  readonly Agent: new (options: { readonly connect: Connector }) => Dispatcher
}

/** Options of an `undici` `Agent`. `connect` holds TLS and TCP settings, and cannot be a function. */
export interface DispatcherOptions {
  readonly connect?: DialSettings
  readonly [option: string]: unknown
}

/**
 * Returns an `Agent` of `undici`. With options, each call creates a new one. Without options, all calls share one until
 * it is closed.
 */
export type UndiciAgents = <Dispatcher extends ClosableDispatcher>(
  undici: UndiciModule<Dispatcher>,
  options?: DispatcherOptions,
) => Dispatcher

type SharedDispatcher = ClosableDispatcher & { readonly closed?: boolean; readonly destroyed?: boolean }

/** Each release of `undici` has its own names, and it ignores all others. So only our own checks are refused there. */
const PLACES_OF_CHECKS = {
  role: 'the second argument',
  zone: 'the second argument',
  nodeId: 'the second argument',
  checkServerIdentity: 'the option connect',
  crl: 'the option connect',
  authorize: 'a checkServerIdentity in the option connect',
  tls: 'the option connect',
}

function refuseMisplacedChecks(call: string, options: DispatcherOptions): void {
  for (const [name, place] of Object.entries(PLACES_OF_CHECKS))
    if (readField(options, name) !== undefined)
      throw new TypeError(`${call}: undici ignores the option ${name}; move it into ${place}`)
}

let hasWarned = false

/** The global `fetch` of Bun and Deno ignores a dispatcher, and would send the request to any server. */
function checkRuntime(call: string, { Agent }: UndiciModule<unknown>): void {
  if (!('bun' in process.versions || 'deno' in process.versions)) return
  if (!('dispatch' in (Agent.prototype as object)))
    throw new TypeError(`${call}: Bun's own undici ignores a dispatcher, and would check no server; use node:https`)
  if (!hasWarned)
    emitWarning(
      `The global fetch of this runtime ignores ${call}, and then checks no server; use undici.fetch or node:https.`,
      { code: 'LEASTWISE_DISPATCHER' },
    )
  hasWarned = true
}

/**
 * Creates a source of `undici` agents that always use the current identity of `hot`.
 *
 * @param call - The name of the calling method, for error messages.
 * @param servername - The name that each server's certificate must have.
 * @param ended - Returns the error for all further connections, or `null` while connections are allowed.
 */
export function createUndiciAgents(
  call: string,
  hot: Dialer,
  servername: ManagerServerName,
  ended: () => Error | null = () => null,
): UndiciAgents {
  const sharedByModule = new WeakMap<object, SharedDispatcher>()

  const create = <Dispatcher extends ClosableDispatcher>(
    undici: UndiciModule<Dispatcher>,
    { connect: settings = {}, ...options }: DispatcherOptions,
  ): Dispatcher => {
    checkClientSettings(call, 'connect', settings)
    // Node checks the values of these settings.
    readOptions<object>(`${call}: connect`, settings, {}, DIAL_SETTINGS)
    // If `undici` may get HTTP/2, it queues all requests behind one handshake, and they time out one by one.
    const agentOptions = { ...options, allowH2: options['allowH2'] ?? false }
    const open = (connect: Connector): Dispatcher =>
      new undici.Agent({
        ...agentOptions,
        connect: (target, done) => {
          const reason = ended()
          if (reason === null) connect(target, done)
          else done(reason, null)
        },
      })
    // These options are passed on explicitly, because `undici` gives them only to its built-in connector.
    const { allowH2, autoSelectFamily, autoSelectFamilyAttemptTimeout, connectTimeout, socketPath } = options
    const connect = { autoSelectFamily, autoSelectFamilyAttemptTimeout, timeout: connectTimeout, path: socketPath }
    return createDispatcher(hot, open, {
      servername,
      protocols: allowH2 === true ? ['http/1.1', 'h2'] : ['http/1.1'],
      connect: { ...(connect as DialSettings), ...settings },
    }).dispatcher
  }

  return (undici, options) => {
    checkRuntime(call, undici)
    if (options !== undefined) {
      checkClientSettings(call, 'options', options)
      refuseMisplacedChecks(call, options)
      return create(undici, copySettings(options))
    }
    const sharedAgent = sharedByModule.get(undici)
    const isUsable = sharedAgent !== undefined && sharedAgent.closed !== true && sharedAgent.destroyed !== true
    const dispatcher = isUsable ? sharedAgent : create(undici, {})
    sharedByModule.set(undici, dispatcher)
    return dispatcher as InstanceType<typeof undici.Agent>
  }
}
