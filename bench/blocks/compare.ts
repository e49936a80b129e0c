import { type Effort, rotated, summarize } from '../harness.ts'
import { cpuMs } from '../process-use.ts'
import { type Row, valueRow } from '../row.ts'

/** One side of a comparison. Each call gets another number, and each side gets the same numbers. */
export interface Side {
  readonly name: string
  /** The process whose CPU time counts. */
  readonly pid: number
  readonly call: (at: number) => unknown
  /** The most that our side should cost, as a share of this one. */
  readonly atMost?: number
}

export interface Job {
  readonly job: string
  /** The calls of one round. */
  readonly calls: number
  readonly callers: number
}

/** The rounds of a comparison, with the one that warms up. */
export const roundsOf = ({ rounds }: Effort): number => rounds - 2

/** The CPU time of one call, in each round. */
export interface Cost {
  readonly name: string
  readonly ms: readonly number[]
}

/** Makes a call for each number from `from` to below `to`, with several callers at a time. */
export async function callEach(from: number, to: number, callers: number, call: Side['call']): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    while (next < to) await call((next += 1) - 1)
  }
  await Promise.all(Array.from({ length: callers }, work))
}

/** Lets the sides work in turns. The first round only warms up. */
export async function costsInTurns<Each extends { readonly name: string }>(
  sides: readonly Each[],
  rounds: number,
  measure: (side: Each, round: number) => Promise<number>,
): Promise<readonly Cost[]> {
  const costs = sides.map((side) => ({ side, ms: [] as number[] }))
  for (let round = 0; round < rounds; round += 1)
    for (const { side, ms } of rotated(costs, round)) ms.push(await measure(side, round))
  return costs.map(({ side, ms }) => ({ name: side.name, ms: ms.slice(1) }))
}

export function shareRow(job: string, ours: Cost, other: Cost, atMost?: number): Row {
  const microseconds = ({ ms }: Cost): string => `${Math.round(1000 * summarize(ms).median)} µs`
  const { median, spread } = summarize(ours.ms.map((cost, round) => cost / other.ms[round]!))
  const versus = `${other.name}, ${microseconds(other)}`
  return { ...valueRow(`${job}, ${microseconds(ours)} of CPU time`, versus, median, 'of it', atMost), spread }
}

/** Yields the CPU time of the first side as a share of each other's. */
export async function* compare({ job, calls, callers }: Job, sides: readonly Side[], effort: Effort) {
  const [ours, ...others] = await costsInTurns(sides, roundsOf(effort), async ({ pid, call }, round) => {
    const before = cpuMs(pid)!
    await callEach(round * calls, (round + 1) * calls, callers, call)
    return (cpuMs(pid)! - before) / calls
  })
  for (const [at, other] of others.entries()) yield shareRow(job, ours!, other, sides[at + 1]!.atMost)
}
