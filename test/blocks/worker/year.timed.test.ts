import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type CaGrant, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { HOUR, runningClock } from '../machine/running-clock.ts'
import { newCsr } from '../machine/support.ts'

const [DAYS, QUARTER, ROUNDS_A_DAY] = [364, 91, 4]
const ROUND_MS = 2.5 * HOUR

/** The CA keeps each evicted id for ever. A node would take 1,500 bytes. */
const KEPT_BYTES_PER_JOIN = 80

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

function heapBytes(): number {
  // The first collection only schedules the release of buffers.
  collect()
  collect()
  return process.memoryUsage().heapUsed
}

describe('the blocks in a year of short certificates, with an autoscaler and each night off', () => {
  it('reach a plateau of stored bytes, heap and the size of a response', { timeout: 900_000 }, async () => {
    const { clock, pass, step } = runningClock()
    const shared = { store: memoryStore(), unlockKey: generateUnlockKey(), clock }
    const csrs = [await newCsr(), await newCsr()]
    const storedBytes = async (): Promise<number> =>
      (await Promise.all(['ca', 'tokens', 'secrets'].map(async (name) => await shared.store.read(name, 0))))
        .flat()
        .reduce((sum, { record }) => sum + record.length, 0)
    const quarters = Array.from({ length: DAYS / QUARTER }, () => ({ stored: 0, heap: 0, whole: 0, continued: 0 }))
    const steady: CaGrant = { nodeId: 's'.repeat(25), role: 'worker' }
    const open = async () => {
      const ca = await openCa({ ...shared, lifetimeMs: 4 * HOUR })
      const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
      const secrets = await openSecrets({ ...shared, ca })
      return { ca, tokens, secrets, close: async () => await secrets.close().then(tokens.close).then(ca.close) }
    }
    let [blocks, held, joins] = [await open(), '', 0]
    onTestFinished(async () => await blocks.close())

    for (let day = 0; day < DAYS; day += 1) {
      const most = quarters[Math.floor(day / QUARTER)]!
      const note = (name: keyof typeof most, value: number): void => void (most[name] = Math.max(most[name], value))
      // In most nights the machine sleeps, so its uptime stands still. Every two weeks it is restarted.
      if (day % 14 === 13) await blocks.close()
      step(24 * HOUR - ROUNDS_A_DAY * ROUND_MS)
      if (day % 14 === 13) blocks = await open()
      const { ca, tokens, secrets } = blocks
      if (day % 7 === 0) await secrets.put('db', `the value of day ${day}`)
      const { token } = await tokens.create({ role: 'worker', uses: 2 })
      const scaled: string[] = []
      for (const csr of csrs) {
        const grant = await tokens.redeem(token, { csr })
        await ca.sign(csr, grant)
        await secrets.grant({ taskId: grant.nodeId, nodeId: grant.nodeId, files: { key: 'db' } })
        joins += 1
        scaled.push(grant.nodeId)
      }
      for (let round = 0; round < ROUNDS_A_DAY; round += 1) {
        await ca.renew(csrs[round % 2]!, () => steady)
        await pass(ROUND_MS)
      }
      // One machine is evicted with its task, and the other one only disappears.
      await ca.evict(scaled[0]!)
      await secrets.release(scaled[1]!)

      const peer = { nodeId: steady.nodeId, clusterId: ca.clusterId }
      const response = await secrets.assignments(peer, held)
      if (day > 0) note('continued', response.length)
      ;({ held } = JSON.parse(response) as { held: string })
      note('whole', (await secrets.assignments(peer)).length)
      note('stored', await storedBytes())
      if (day % QUARTER === QUARTER - 1) note('heap', heapBytes())
    }

    const [, second, , last] = quarters as [unknown, (typeof quarters)[0], unknown, (typeof quarters)[0]]
    // The records between two snapshots take as much room as a snapshot.
    expect(last.stored - second.stored).toBeLessThan(2 * (joins / 2) * KEPT_BYTES_PER_JOIN)
    expect(last.heap - second.heap).toBeLessThan(1_000_000)
    expect(last.whole).toBeLessThan(1.2 * second.whole)
    expect(last.continued).toBeLessThan(500)
  })
})
