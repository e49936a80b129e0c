// An application can believe in a check that does not happen. A correct program may look the same, so these only warn.

interface Runtime {
  readonly process: { readonly emitWarning: (message: string, options: { readonly code: string }) => void }
  readonly console: { readonly warn: (message: string) => void }
}

const CODE = 'LEASTWISE_UNCHECKED'

/** The messages that this process has already given. */
export const warned: Set<string> = new Set<string>()

/** Warns once for each message. So a message must not contain a value. */
export function warnUnchecked(message: string): void {
  if (warned.has(message)) return
  warned.add(message)
  const runtime = globalThis as unknown as Runtime
  try {
    runtime.process.emitWarning(message, { code: CODE })
  } catch {
    // A browser has no `process`, and Node throws if the application has frozen `Error.prototype`.
    runtime.console.warn(`${CODE}: ${message}`)
  }
}

/** The options with which other calls limit their peers. */
export const PEER_LIMITS: readonly string[] = ['role', 'roles', 'zone', 'zones', 'nodeId']

/** The limits, and the options with which other calls take a check. Bundlers would keep a list with a spread. */
export const PEER_CHECKS: readonly string[] = [
  'role',
  'roles',
  'zone',
  'zones',
  'nodeId',
  'authorize',
  'admit',
  'evictions',
]

/** Warns of each of these fields that is defined in `options`. */
export function warnOfIgnored(call: string, options: unknown, names: readonly string[], remedy: string): void {
  for (const name of names)
    if ((options as Readonly<Record<string, unknown>> | undefined)?.[name] !== undefined)
      warnUnchecked(`${call} ignores ${name}; ${remedy}`)
}

/**
 * Warns of an argument that the call does not take, if it looks like a role, a zone or a check. A callback of `map`
 * gets an index and a list, which cause no warning.
 */
export function warnOfExtraArgument(call: string, argument: unknown, remedy: string): void {
  if (typeof argument === 'string' || typeof argument === 'function')
    warnUnchecked(`${call} ignores its last argument; ${remedy}`)
  else if (argument !== undefined) warnOfIgnored(call, argument, PEER_CHECKS, remedy)
}
