import assert from 'node:assert/strict'
import { runDirectory } from '@leastwise/bench/mtls/side'
import { retainedBytes } from '@leastwise/bench/process-use'
import { type Area, valueRow } from '@leastwise/bench/row'
import { createManualClock, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'

const LIFETIME_MS = 10 * 3_600_000
/** At this pace, each renewal evicts a valid certificate. */
const PAUSE_MS = LIFETIME_MS / 25
/** A round lasts 20 days, so evictions expire. It also fills the CA's history of 1,024 lists. */
const RENEWALS = 1200
const ROUNDS = 3
/** V8 still adds up to half of this as compiled code. */
const MAX_BYTES_PER_RENEWAL = 300

/** Whether the memory of a server of the blocks stops growing under rapid renewals. */
export const plateau: Area = async function* () {
  using run = runDirectory()
  const clock = createManualClock()
  // The CA forgets an eviction only if the uptime confirms the clock.
  const offset = performance.now() - clock.now()
  performance.now = () => clock.now() + offset
  using _uptime = { [Symbol.dispose]: () => void Reflect.deleteProperty(performance, 'now') }
  const shared = { directory: run.path, clock, unlockKey: generateUnlockKey() }
  await using ca = await openCa({ ...shared, lifetimeMs: LIFETIME_MS })
  await using me = await openIdentity({ ...shared, ca })
  await using secrets = await openSecrets({ ...shared, ca })

  for (let round = 1; round <= ROUNDS; round += 1) {
    const before = retainedBytes()
    for (let left = RENEWALS; left > 0; left -= 1) {
      await clock.advance(PAUSE_MS)
      const former = me.certificate
      await me.renewNow()
      assert.notEqual(me.certificate, former)
      // The CA records a list only when a worker asks for it.
      await secrets.assignments(me)
    }
    const [growth, goal] = [(retainedBytes() - before) / RENEWALS, round === ROUNDS ? MAX_BYTES_PER_RENEWAL : undefined]
    yield valueRow(`a rapid renewal, round ${round}`, 'heap and buffers', growth, 'B more', goal)
  }
}
