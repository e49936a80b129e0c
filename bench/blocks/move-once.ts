// Moves the directory of its argument into a store and on into a new directory, and prints the cost of each move. A
// process of its own keeps the creation of the state out of the peak memory.
import { readFileSync } from 'node:fs'
import { type MoveBlocksOptions, memoryStore, moveBlocks } from 'leastwise/stores'

export interface MoveCost {
  readonly cpuSeconds: number
  readonly addedMb: number
}

const [directory = '', unlockKey = ''] = [process.argv[2], process.env['UNLOCK_KEY']]
const [store, residentBytes] = [memoryStore(), process.memoryUsage.rss()]
/** `maxRSS` of `process.resourceUsage` would include the parent's memory at the time of the fork. */
const peakBytes = (): number => 1024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1])

async function costOf(from: MoveBlocksOptions['from'], to: MoveBlocksOptions['from']): Promise<MoveCost> {
  const before = process.cpuUsage()
  await moveBlocks({ from, to, unlockKey })
  const { user, system } = process.cpuUsage(before)
  return { cpuSeconds: (user + system) / 1e6, addedMb: (peakBytes() - residentBytes) / 1e6 }
}

const costs = [await costOf({ directory }, { store }), await costOf({ store }, { directory: `${directory}-back` })]
console.log(JSON.stringify(costs))
