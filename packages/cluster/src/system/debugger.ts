/**
 * The debugger is closed again after this time. A signal that arrived before this program started can open the debugger
 * a moment later.
 */
const DEBUGGER_RECHECK_DELAY_MS = 500

/**
 * Matches the debugging options that stay in effect if the user typed them. Options from NODE_OPTIONS do not appear in
 * `execArgv`.
 */
const EXPLICIT_DEBUG_OPTION_PATTERN = /^--(inspect(-brk|-wait)?|heapsnapshot-signal|report-on-signal)(=|$)/

/**
 * Keeps Node's debugger closed. On loopback every user of the machine can reach it, and could read the keys of this
 * process and act in its name. The debugger opens at SIGUSR1, which log rotation tools send, and through an option in
 * the environment. Other options in the environment write the memory to a file at a signal; this function disables
 * them, too. An explicit `node --inspect` still works. Call it before anything else listens for a signal.
 */
export function keepDebuggerShut(): void {
  process.on('SIGUSR1', () => undefined)
  if (process.execArgv.some((word) => EXPLICIT_DEBUG_OPTION_PATTERN.test(word))) return
  for (const name of process.eventNames().filter((event) => String(event).startsWith('SIG'))) {
    process.removeAllListeners(name)
    process.on(name, () => undefined)
  }
  if (!process.features.inspector) return
  const debug = process.getBuiltinModule('node:inspector')
  const shut = (): void => {
    if (debug.url() === undefined) return
    debug.close()
    process.stderr.write('the debugger of node was closed again; if NODE_OPTIONS opens it, take that out\n')
  }
  shut()
  setTimeout(shut, DEBUGGER_RECHECK_DELAY_MS).unref()
}
