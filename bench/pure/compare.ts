import { costsInTurns, shareRow } from '../blocks/compare.ts'
import type { Effort } from '../harness.ts'
import type { Row } from '../row.ts'

/** One way of doing a job. */
export interface Side {
  readonly name: string
  readonly call: () => unknown
  /** The most that our call should cost, as a share of this one. */
  readonly atMost?: number
}

/**
 * The side that does only the cryptography or the system calls of a job. It has the goal if a peer uses the thread
 * pool, because the cost of that peer depends on the core on which Linux wakes the thread.
 */
export const FLOOR = 'bare Node'

const MAX_BURST = 32

/** The first thousand calls cost almost twice as much as the later ones, however fast the machine is. */
const WARM_UP_CALLS = 3000
/** A slow call needs no such number, because its time is not in the code that the compiler still improves. */
const MAX_WARM_UP_MS = 3000

/** Returns the CPU time of one call in milliseconds. All threads count, because the peers use the thread pool. */
async function measure(call: Side['call'], forMs: number, maxCalls = Infinity): Promise<number> {
  const before = process.cpuUsage()
  for (let calls = 0, burst = 1; ; burst = Math.min(2 * burst, MAX_BURST)) {
    for (const end = calls + burst; calls < end; calls += 1) {
      const result = call()
      if (result instanceof Promise) await result
    }
    const { user, system } = process.cpuUsage(before)
    const usedMs = (user + system) / 1000
    if (usedMs >= forMs || calls >= maxCalls) return usedMs / calls
  }
}

/** Yields the CPU time of our call as a share of each other side's. */
export async function* compare(
  job: string,
  ours: Side['call'],
  others: readonly Side[],
  { rounds, sliceMs }: Effort,
): AsyncGenerator<Row, void, void> {
  const sides = [{ name: 'leastwise', call: ours }, ...others]
  const [first, ...costs] = await costsInTurns(sides, rounds + 1, async ({ call }, round) => {
    if (round === 0) return await measure(call, MAX_WARM_UP_MS, WARM_UP_CALLS)
    // The first calls collect the garbage of the side before.
    await measure(call, sliceMs / 4)
    return await measure(call, sliceMs / 2)
  })
  for (const [at, cost] of costs.entries()) yield shareRow(job, first!, cost, others[at]!.atMost)
}
