// A call that gets the entries' shared signal is aborted at its first `await`, repeated, aborted at its second, and so on.
// The entry gets the first result, so an aborted call must leave nothing that fails the next one.
import { getEventListeners } from 'node:events'
import { errorCodeOf } from '@leastwise/base'
import { atAwait } from '../support/at-await.ts'
import { signal } from '../support/cluster.ts'
import { runEntry, SEED, type Sweep } from '../support/entry.ts'
import { replaceIn } from '../support/values.ts'
import type { Around } from '../support/watch.ts'

/** Beyond about this many `await`s, the steps grow. */
const SINGLE_STEPS = 8 + SEED

export const abortedCalls: Sweep = async (entry, isExcepted) => {
  const findings = new Set<string>()
  const around: Around = ({ name, kind }, given, proceed) => {
    const withSignal = (other: unknown) => replaceIn(given, '', (one) => (one === signal ? other : one)) as unknown[]
    if (kind !== 'call' || withSignal(null) === given || isExcepted(name)) return proceed(given)
    const attempt = (step: number): unknown => {
      const own = new AbortController()
      const result = proceed(withSignal(own.signal))
      if (!(result instanceof Promise)) return result
      return result.finally(atAwait(step, () => own.abort())).catch((error: unknown) => {
        if (!own.signal.aborted) throw error
        if (error !== own.signal.reason && errorCodeOf(error) === null)
          findings.add(`${name} gives ${String(error)} for an abort`)
        if (getEventListeners(own.signal, 'abort').length > 0) findings.add(`${name} leaves a listener`)
        return attempt(step + Math.ceil(step / SINGLE_STEPS))
      })
    }
    return attempt(1)
  }
  await runEntry(entry, around)
  return findings
}
