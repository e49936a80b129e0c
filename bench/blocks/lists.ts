import { setImmediate as nextTurn } from 'node:timers/promises'
import { createCsr } from 'leastwise/identity'
import { createManualClock, createNodeKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import type { Area, Row } from '../row.ts'

const [WORKERS, EVICTIONS, WAIT_MS] = [1000, 10_000, 10_000]
const idOf = (at: number, letter: string): string => String(at).padStart(25, letter)

/** The bytes that `secrets.assignments` sends to a fleet whose CA has many evictions. */
export const lists: Area = async function* () {
  const clock = createManualClock({ now: Math.floor(Date.now() / 3_600_000) * 3_600_000 })
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey(), clock }
  await using ca = await openCa(shared)
  await using secrets = await openSecrets({ ...shared, ca })
  await Promise.all(Array.from({ length: EVICTIONS }, async (_, at) => await ca.evict(idOf(at, 'e'))))
  const csr = await createCsr(createNodeKey())
  const workers = Array.from({ length: WORKERS }, (_, at) => ({ nodeId: idOf(at, 'w'), after: '' }))
  for (const { nodeId } of workers) await ca.sign(csr, { nodeId, role: 'worker' })

  /** Each worker asks once. Returns the bytes of all responses. */
  const round = async (meanwhile: () => Promise<unknown>): Promise<number> => {
    const sizes = workers.map(async (worker) => {
      const response = await secrets.assignments({ nodeId: worker.nodeId, clusterId: ca.clusterId }, worker.after)
      worker.after = /"held":"([^"]+)"/.exec(response)![1]!
      return response.length
    })
    await nextTurn().then(meanwhile)
    return (await Promise.all(sizes)).reduce((sum, size) => sum + size)
  }
  const row = (job: string, value: number, unit: string, more = {}): Row => ({
    ...{ job, versus: `${EVICTIONS} evictions`, value, unit, median: value, spread: 0 },
    ...more,
  })
  yield row('the first response to a worker', (await round(nextTurn)) / WORKERS / 1000, 'KB')
  const idle = await round(async () => await clock.advance(WAIT_MS))
  yield row(`${WORKERS} idle workers, for 10 seconds`, idle / 1e6, 'MB', { atMost: 1 })
  const more = await round(async () => await ca.evict(idOf(EVICTIONS, 'e')))
  yield row('one more eviction, for each worker', more / WORKERS / 1000, 'KB', { atMost: 2 })
}
