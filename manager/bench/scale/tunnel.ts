import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Area, ValueRow } from '@leastwise/bench/row'
import type { HostPlace, HostWish } from './host.ts'
import { MEASURES, measure, nodeCount, type Side, sideOf } from './scale.ts'

const GOALS = [
  ['join', { atMost: 1.5 }],
  ['beat', { atMost: 1.5 }],
  ['memory', {}],
] as const

/** The same nodes on two managers: through the WebSocket of the first, and at the port of the second. */
export const tunnel: Area = async function* (effort): AsyncGenerator<ValueRow, void, void> {
  const count = nodeCount(effort)
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-tunnel-'))
  const hosts: ChildProcess[] = []
  const sides: Side[] = []
  try {
    for (const byUrl of [true, false]) {
      const host = fork(join(import.meta.dirname, 'host.js'), {
        execArgv: process.env['BENCH_MANAGER_OPTIONS']?.split(' ') ?? [],
      })
      hosts.push(host)
      host.send({ directory: join(directory, byUrl ? 'url' : 'port'), nodes: count, byUrl } satisfies HostWish)
      const [place] = (await once(host, 'message')) as [HostPlace]
      sides.push(sideOf({ ...place, pid: () => host.pid!, near: [] }))
    }
    await measure(sides, count)
  } finally {
    for (const { nodes } of sides) nodes.stop()
    for (const host of hosts.filter(({ connected }) => connected)) {
      host.disconnect()
      await once(host, 'exit')
    }
    rmSync(directory, { recursive: true, force: true })
  }
  for (const [key, goal] of GOALS) {
    const { job, unit } = MEASURES[key]
    const [tunnelled, direct] = [sides[0]!.figures[key], sides[1]!.figures[key]]
    yield {
      job: `${job} through the WebSocket, ${tunnelled.toPrecision(3)} ${unit}`,
      versus: `the direct port, ${direct.toPrecision(3)} ${unit}`,
      ...{ value: tunnelled / direct, unit: 'of it', ...goal, median: tunnelled, spread: 0 },
    }
  }
}
