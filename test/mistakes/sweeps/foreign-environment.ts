// An entry must also pass with another umask and time zone, and with a field that each object inherits.
import { runEntry, SEED, type Sweep } from '../support/entry.ts'
import { setVariables, whilePolluted } from '../support/environment.ts'
import { type Around, whenDone } from '../support/watch.ts'
import { type Outcome, record } from './outcome.ts'

const TIME_ZONES = ['Pacific/Kiritimati', 'America/St_Johns', 'Asia/Kathmandu']
const UMASKS = [0o027, 0o077]

/** These calls fail in the ASN.1 parser of `@peculiar`, which takes an inherited field for one of its schema. */
const OF_THE_LIBRARY = /^(toX509|toPkcs10|createRoot$)/

function unpolluted(call: () => unknown): unknown {
  Reflect.deleteProperty(Object.prototype, 'polluted')
  return whenDone(call(), (result) => {
    Reflect.set(Object.prototype, 'polluted', 'yes')
    return result
  })
}

export const foreignEnvironment: Sweep = async (entry, isExcepted) => {
  const outcome: Outcome = new Map()
  const around: Around = (call, given, proceed) =>
    whenDone(OF_THE_LIBRARY.test(call.name) ? unpolluted(() => proceed(given)) : proceed(given), (result) => {
      if (call.kind !== 'callback') record(outcome, `${call.name} result`, result)
      return result
    })
  using _zone = setVariables({ TZ: TIME_ZONES[SEED % TIME_ZONES.length]! })
  const umask = process.umask(UMASKS[SEED % UMASKS.length]!)
  try {
    await whilePolluted({ polluted: 'yes' }, async () => await runEntry(entry, around))
  } finally {
    process.umask(umask)
  }
  return [...outcome.keys()].filter((place) => place.endsWith('.polluted') && !isExcepted(place))
}
