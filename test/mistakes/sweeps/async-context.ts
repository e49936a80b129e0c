// Each call has an async context of its own. A callback may see that of the call that was given it, of an opening, or of
// a call that still runs. Only the entry knows which of several running calls is the right one, and says so by `runsAs`.
import { AsyncLocalStorage } from 'node:async_hooks'
import { currentUser, runEntry, type Sweep } from '../support/entry.ts'
import { hasCalls } from '../support/values.ts'
import type { Around, Call } from '../support/watch.ts'

const descendsFrom = (call: Call | undefined, ancestor: Call): boolean =>
  call !== undefined && (call === ancestor || descendsFrom(call.parent, ancestor))

export const asyncContext: Sweep = async (entry, isExcepted) => {
  const findings = new Set<string>()
  const currentCall = new AsyncLocalStorage<Call>()
  const returned = new Set<Call>()

  const around: Around = (call, given, proceed) => {
    if (call.kind === 'property') return proceed(given)
    if (call.kind === 'callback') {
      const seen = currentCall.getStore()
      if (!isExcepted(call.name) && seen && returned.has(seen) && !descendsFrom(call, seen))
        findings.add(`${call.name} runs in the context of ${seen.name}, which has returned`)
      return proceed(given)
    }
    const end = (value: unknown): unknown => {
      if (!hasCalls(value)) returned.add(call)
      return value
    }
    const result = currentCall.run(call, proceed, given)
    return result instanceof Promise ? result.then(end) : end(result)
  }

  const runsAs = (user = 'the opening'): void => {
    const seen = currentUser.getStore() ?? 'nobody'
    if (seen !== user) findings.add(`a callback for ${user} runs in the context of ${seen}`)
  }
  try {
    await currentUser.run('the opening', runEntry, entry, around, { runsAs })
  } finally {
    for (const storage of [currentCall, currentUser]) storage.disable()
  }
  return findings
}
