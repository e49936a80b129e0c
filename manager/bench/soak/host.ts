import { readdirSync, statSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { bytesIn } from '@leastwise/bench/disk-directory'
import { retainedBytes } from '@leastwise/bench/process-use'
import type { Store } from 'leastwise'
import { memoryStore } from 'leastwise/identity/node'
import { bytesOfAgentSets } from './eviction-sets.ts'
import { KEPT, load } from './small-caps.ts'

/** What this program sends to the bench before it ends. */
export interface SoakResult {
  /** The use after each cycle. Sizes are in bytes. */
  readonly uses: readonly Readonly<Record<'agents' | 'descriptors' | 'heap' | 'manager' | 'sets', number>>[]
  /** How often each warning of the process came, and each event that a healthy cluster does not have. */
  readonly troubles: Readonly<Record<string, number>>
}

const TROUBLES: ReadonlySet<string> = new Set(['background-failed', 'evictions-refused', 'failed'])

/** A store in memory that knows its size. */
function openMeasuredStore(): Store & { readonly bytes: () => Promise<number> } {
  const table = memoryStore()
  const names = new Set<string>()
  return {
    ...table,
    append: async (name, index, record) => {
      names.add(name)
      // A database keeps a copy. The caller's record may be a part of a large buffer, which would count as heap.
      return await table.append(name, index, new Uint8Array(record))
    },
    bytes: async () => {
      const records = await Promise.all([...names].map(async (name) => await table.read(name, 0)))
      return records.flat().reduce((sum, { record }) => sum + record.length, 0)
    },
  }
}

/** Leaves the lists of evictions out. An eviction is kept until its certificates expire, which is after the soak. */
const bytesOfAgents = (directory: string): number =>
  readdirSync(directory).reduce(
    (sum, name) => sum - (statSync(join(directory, name, 'evictions'), { throwIfNoEntry: false })?.size ?? 0),
    bytesIn(directory),
  )

const [directory = '', engine, cycles] = process.argv.slice(2)
const troubles: Record<string, number> = {}
const note = (trouble: string): void => {
  troubles[trouble] = (troubles[trouble] ?? 0) + 1
}
process.on('warning', ({ name }) => note(name))
process.once('disconnect', () => process.exit())

registerHooks({ load })
const { openSoakCluster } = await import('./cluster.ts')
const store = engine === 'store' ? openMeasuredStore() : null
const cluster = await openSoakCluster(directory, store, ({ event, code }) => {
  if (TROUBLES.has(event)) note(`${event} ${String(code)}`)
})
const uses: SoakResult['uses'][number][] = []
while (uses.length < Number(cycles)) {
  await cluster.runCycle()
  // Counted first, because a garbage collection closes forgotten files.
  const descriptors = readdirSync('/proc/self/fd').length
  const all = retainedBytes()
  const sets = bytesOfAgentSets(join(directory, 'agents'), cluster.manager().clusterId)
  uses.push({
    descriptors,
    sets,
    heap: all - sets,
    manager: (await store?.bytes()) ?? bytesIn(join(directory, 'manager')),
    agents: bytesOfAgents(join(directory, 'agents')),
  })
}
let records = 0
for await (const _ of cluster.manager().audit()) records += 1
// The audit trail forgets a whole page of records at once.
if (records > 2 * KEPT || cluster.manager().secrets.receipts().length > KEPT)
  throw new Error('the small caps have not taken effect; adapt small-caps.ts to the built manager')
await cluster.close()
process.send!({ uses, troubles } satisfies SoakResult)
