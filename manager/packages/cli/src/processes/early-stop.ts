// An import of `node:fs` would also load its promises.
const { readFileSync } = process.getBuiltinModule('node:fs')

const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2, SIGQUIT: 3, SIGTERM: 15 } as const
type StopSignal = keyof typeof SIGNAL_NUMBERS

/** Node starts with its own handler for each of these signals. A handler is removed when it has run. */
const HANDLED_BY_NODE: readonly StopSignal[] = ['SIGINT', 'SIGTERM']
const PRELOAD_PATTERN = /(?:^|\s)(?:-r|--require|--import|--(?:experimental-)?loader)\b/

const exitBy = (name: StopSignal): never => process.exit(128 + SIGNAL_NUMBERS[name])

/** Returns the mask of the signals 1 to 32 that have a handler, or 0 if it is unknown. */
function readHandledSignals(): number {
  try {
    const [, mask = '0'] = /^SigCgt:\s*\w*(\w{8})$/m.exec(readFileSync('/proc/self/status', 'latin1')) ?? []
    return Number.parseInt(mask, 16)
  } catch {
    return 0
  }
}

/** Returns the signal that Node has got and dropped while it was starting. */
function findDroppedSignal(): StopSignal | undefined {
  // A preloaded module may also have removed a handler. Other runtimes have other handlers.
  if (PRELOAD_PATTERN.test([...process.execArgv, process.env['NODE_OPTIONS']].join(' '))) return undefined
  if ('bun' in process.versions || 'deno' in process.versions) return undefined
  const mask = readHandledSignals()
  const missing = HANDLED_BY_NODE.filter((name) => (mask & (1 << (SIGNAL_NUMBERS[name] - 1))) === 0)
  return missing.length === 1 ? missing[0] : undefined
}

/**
 * Linux drops a signal for process 1 unless it has a handler. This function lets the stop signals end process 1 like any
 * other process, as long as the command has no listener of its own.
 *
 * @param isRun - An image may have another stop signal for its program, which `run` must follow too.
 */
export function stopProcessOneAtSignals(isRun: boolean): void {
  if (process.pid !== 1) return
  const dropped = findDroppedSignal()
  if (dropped !== undefined) exitBy(dropped)
  for (const name of isRun ? (['SIGHUP', 'SIGQUIT', ...HANDLED_BY_NODE] as const) : HANDLED_BY_NODE)
    process.on(name, () => {
      if (process.listenerCount(name) === 1) exitBy(name)
    })
}
