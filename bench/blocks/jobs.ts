import { createCsr } from 'leastwise/identity'
import { createManualClock, createNodeKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { retainedBytes } from '../process-use.ts'
import { type Area, valueRow } from '../row.ts'
import { callEach } from './compare.ts'

const WEEKS = Number(process.env['BENCH_WEEKS'] ?? 6)
const HOUR_MS = 3_600_000
const JOBS_AN_HOUR = Math.ceil(1_000_000 / (365 * 24))
const NODE_LIMIT = 65_536

/**
 * Short jobs at the rate of a million a year, with a manual clock. Each is a temporary node with a join token of its
 * own and one task. Each tenth one dies, and leaves its grant.
 */
export const jobs: Area = async function* () {
  const [store, clock] = [memoryStore(), createManualClock()]
  const shared = { store, clock, unlockKey: generateUnlockKey(), onEvent: (event: object) => JSON.stringify(event) }
  await using ca = await openCa({ ...shared, temporary: { zones: ['ci'] } })
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({ ...shared, ca })
  await secrets.put('db', 'v'.repeat(100))
  const csr = (await createCsr(createNodeKey())).pem
  const runJob = async (at: number): Promise<void> => {
    const { token } = await tokens.create({ role: 'worker', zone: 'ci', uses: 1 })
    const grant = await tokens.redeem(token, { csr })
    const { nodeId } = grant
    await ca.sign(csr, grant)
    await secrets.grant({ taskId: nodeId, nodeId, files: { key: 'db' } })
    await secrets.assignments({ nodeId, clusterId: ca.clusterId })
    if (at % 10 !== 0) await secrets.release(nodeId)
  }
  const storedBytes = async (): Promise<number> =>
    (await Promise.all(['ca', 'tokens', 'secrets'].map(async (name) => await store.read(name, 0))))
      .flat()
      .reduce((sum, { record }) => sum + record.length, 0)

  const weeks: Record<'heap' | 'stored', number>[] = []
  while (weeks.length < WEEKS) {
    let stored = 0
    for (let hour = 0; hour < 7 * 24; hour += 1) {
      await callEach(0, JOBS_AN_HOUR, JOBS_AN_HOUR, runJob)
      await clock.advance(HOUR_MS)
      stored = Math.max(stored, await storedBytes())
    }
    const heap = retainedBytes() - (await storedBytes())
    const job = `short jobs, week ${weeks.push({ stored, heap })}`
    yield valueRow(job, 'most stored data', stored / 1e6, 'MB')
    yield valueRow(job, 'heap without the store', heap / 1e6, 'MB')
    yield valueRow(job, 'in ca.nodes()', (await ca.nodes()).length, 'nodes', NODE_LIMIT)
    yield valueRow(job, 'in secrets.grants()', (await secrets.grants()).length, 'grants')
  }
  // A snapshot is written about once a week, so one week alone may lack the peak before it.
  for (const name of WEEKS >= 6 ? (['stored', 'heap'] as const) : []) {
    const most = (from: number, to?: number): number => Math.max(...weeks.slice(from, to).map((week) => week[name]))
    yield valueRow(`short jobs, last two weeks: ${name}`, 'weeks 3 and 4', most(-2) / most(2, 4), 'of it', 1.1)
  }
}
