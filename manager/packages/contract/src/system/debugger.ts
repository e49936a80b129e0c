/**
 * The delay after which the Node.js inspector is closed a second time. A signal that arrived before this program
 * started can still open the inspector shortly afterwards.
 */
const INSPECTOR_SECOND_CLOSE_DELAY_MS = 500

/**
 * Matches the Node.js debugging options that stay in effect if the user has passed them on the command line. The same
 * options in NODE_OPTIONS are not matched, because they do not appear in `execArgv`.
 */
const EXPLICIT_DEBUG_OPTION_PATTERN = /^--(inspect(-brk|-wait)?|heapsnapshot-signal|report-on-signal)(=|$)/

/** Deno opens its inspector beside the listeners of the signal, a moment before or after them. */
const DENO_CLOSE_DELAYS_MS = [0, 1, 10, 100, INSPECTOR_SECOND_CLOSE_DELAY_MS]

const warn = (message: string): void => process.emitWarning(message, { code: 'LEASTWISE_DEBUGGER' })

/**
 * Keeps the Node.js inspector closed. Every user of the machine can reach the inspector on the loopback address, and
 * could then read this process's keys and use its identity. The inspector opens on SIGUSR1, which log rotation tools
 * send, or through an option in the environment. This function also disables the options in the environment that write
 * the process memory to a file on a signal. An explicit `node --inspect` still works. Call this function before any
 * signal listener is added.
 *
 * Deno always opens its inspector on SIGUSR1, and this function can only close it again. Bun's inspector cannot be
 * closed if `BUN_INSPECT` has opened it. In both cases, the function emits the warning `LEASTWISE_DEBUGGER`.
 */
export function keepDebuggerShut(): void {
  process.on('SIGUSR1', () => undefined)
  if (process.execArgv.some((word) => EXPLICIT_DEBUG_OPTION_PATTERN.test(word))) return
  for (const name of process.eventNames().filter((event) => String(event).startsWith('SIG'))) {
    process.removeAllListeners(name)
    process.on(name, () => undefined)
  }
  if ('bun' in process.versions && (process.env['BUN_INSPECT'] ?? '') !== '')
    warn('BUN_INSPECT has opened the debugger of Bun, which cannot be closed again; take that variable out.')
  if (!process.features.inspector) return
  const debug = process.getBuiltinModule('node:inspector')
  const shut = (): void => {
    if (debug.url() === undefined) return
    debug.close()
    process.stderr.write('the debugger of node was closed again; if NODE_OPTIONS opens it, take that out\n')
  }
  shut()
  setTimeout(shut, INSPECTOR_SECOND_CLOSE_DELAY_MS).unref()
  if (!('deno' in process.versions)) return
  warn('Deno opens its debugger at each SIGUSR1, and it is closed again only a moment later; do not send that signal.')
  process.on('SIGUSR1', () => {
    for (const delay of DENO_CLOSE_DELAYS_MS) setTimeout(shut, delay).unref()
  })
}
