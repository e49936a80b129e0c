const STOP_SIGNALS = ['SIGHUP', 'SIGINT', 'SIGTERM'] as const

/** Calls `say` before a signal ends this process. The signal still ends the process afterwards. */
export function onStopSignal(say: () => void): Disposable {
  const release = (): void => {
    for (const signal of STOP_SIGNALS) process.off(signal, stop)
  }
  const stop = (signal: NodeJS.Signals): void => {
    release()
    say()
    process.kill(process.pid, signal)
  }
  for (const signal of STOP_SIGNALS) process.on(signal, stop)
  return { [Symbol.dispose]: release }
}
