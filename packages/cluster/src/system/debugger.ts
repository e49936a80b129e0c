/** A signal that came before the first line of ours opens the debugger a moment later. */
const SECOND_LOOK_MS = 500

/** Whoever types one of these wants it; options in NODE_OPTIONS do not appear among the words of the command line. */
const WANTED = /^--(inspect(-brk|-wait)?|heapsnapshot-signal|report-on-signal)(=|$)/

/**
 * Keeps Node's debugger shut. On loopback it is open to every user of the machine, who could read the keys of this process and act in its name; it opens
 * at SIGUSR1, which tools that rotate logs send, and by an option in the environment. Other options in the environment write the memory to a file at a signal:
 * none of them does. Whoever starts `node --inspect` by hand gets it. Called before anything else listens for a signal.
 */
export function keepDebuggerShut(): void {
  process.on('SIGUSR1', () => undefined)
  if (process.execArgv.some((word) => WANTED.test(word))) return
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
  setTimeout(shut, SECOND_LOOK_MS).unref()
}
