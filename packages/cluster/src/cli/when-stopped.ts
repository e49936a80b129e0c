const SIGNALS = ['SIGHUP', 'SIGINT', 'SIGTERM'] as const

/** Says something before this process ends by a signal, as it would without. */
export function whenStopped(say: () => void): Disposable {
  const release = (): void => {
    for (const signal of SIGNALS) process.off(signal, stop)
  }
  const stop = (signal: NodeJS.Signals): void => {
    release()
    say()
    process.kill(process.pid, signal)
  }
  for (const signal of SIGNALS) process.on(signal, stop)
  return { [Symbol.dispose]: release }
}
