import { type Effort, rotated, summarize } from '../harness.ts'
import type { Row } from '../row.ts'
import { COMMAND, type Manager, startOurs } from '../scale/managers.ts'
import { joinAndConnect, MEASURES, nodeCount, restart, type Side, sideOf } from '../scale/scale.ts'

/** Starts a new manager with each command, and returns their figures in the order of the commands. */
async function measureRound(commands: readonly string[], count: number, round: number): Promise<Side['figures'][]> {
  const sides: Side<Manager>[] = []
  try {
    for (const command of commands) sides.push(sideOf(await startOurs([], command)))
    await joinAndConnect(rotated(sides, round), count)
    for (const side of rotated(sides, round)) await restart(side, count)
    return sides.map(({ figures }) => figures)
  } finally {
    for (const { manager, nodes } of sides) {
      nodes.stop()
      await manager.stop()
    }
  }
}

/** @param released - The path of the release's command `leastwise`. */
export async function* compareJoinsAndRestarts(released: string, effort: Effort): AsyncGenerator<Row> {
  const rounds: Side['figures'][][] = []
  for (let round = 0; round < effort.rounds; round += 1)
    rounds.push(await measureRound([COMMAND, released], nodeCount(effort), round))
  for (const key of ['join', 'wait', 'back', 'away'] as const) {
    const { job, unit } = MEASURES[key]
    const { median } = summarize(rounds.map(([ours]) => ours![key]))
    const { median: ratio, spread } = summarize(rounds.map(([ours, former]) => former![key] / ours![key]))
    yield { job, versus: 'the release', ratio, median, unit, spread, atLeast: 0.91 }
  }
}
