// Each option such as `onEvent` does its work, and then throws. The entry must pass, and an uncaught error fails the run.
import { collectWarnings } from '../../support/warnings.ts'
import { runEntry, type Sweep } from '../support/entry.ts'
import type { Around } from '../support/watch.ts'

/** The name of each such option that the SDK has called. */
export const calledListeners = new Set<string>()

/** As an `EventEmitter` does, these turn the error of a listener into an uncaught exception. */
const OF_THE_MANAGER = /^open(Manager|Node|Agent|DialedAgent) /

export const failingListeners: Sweep = async (entry, isExcepted) => {
  collectWarnings('')
  const failed = new Set<string>()
  const around: Around = ({ name, kind }, given, proceed) => {
    const result = proceed(given)
    const option = /(?<=\.)on[A-Z]\w+$/.exec(name)?.[0]
    if (kind !== 'callback' || option === undefined || OF_THE_MANAGER.test(name)) return result
    calledListeners.add(option)
    if (isExcepted(name)) return result
    failed.add(name)
    throw new Error('the listener has failed')
  }
  return await runEntry(entry, around).then(
    () => [],
    (error: unknown) => [`${[...failed].join(', ')} fails the entry: ${String(error)}`],
  )
}
