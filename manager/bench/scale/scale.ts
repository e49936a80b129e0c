import { setTimeout as sleep } from 'node:timers/promises'
import { type Effort, QUICK } from '@leastwise/bench/harness'
import { cpuMs, memoryKb } from '@leastwise/bench/process-use'
import type { Area, Row } from '@leastwise/bench/row'
import { dockerLack, type Manager, startDocker, startOurs } from './managers.ts'
import { type Nodes, startNodes } from './nodes.ts'

export const nodeCount = (effort: Effort): number =>
  effort === QUICK ? 200 : Number(process.env['BENCH_NODES'] ?? 1000)

const TURNS = 4
const SETTLE_MS = 6000
const WATCH_MS = 20_000
const BEAT_MS = 5000

/** One figure of a manager, the less the better. */
interface Measure {
  readonly job: string
  readonly unit: string
  /** Most that ours may take of Docker's. */
  readonly atMost?: number
}

export const MEASURES = {
  join: { job: 'manager: processor time for a join', unit: 'ms', atMost: 1.8 },
  wait: { job: 'time for a join, 16 at once', unit: 'ms' },
  beat: { job: 'manager: processor time for a heartbeat', unit: 'ms', atMost: 1 },
  memory: { job: 'manager: memory', unit: 'MB', atMost: 0.7 },
  back: { job: 'manager: processor time until all are back', unit: 's', atMost: 3.3 },
  away: { job: 'time from a restart until all are back', unit: 's' },
} as const satisfies Readonly<Record<string, Measure>>

type Figures = Record<keyof typeof MEASURES, number>

/** What joins and heartbeats need of a manager. */
type Listening = Pick<Manager, 'address' | 'near' | 'pid' | 'token'>

/** A manager and the nodes that it is measured with. */
export interface Side<Measured extends Listening = Listening> {
  readonly manager: Measured
  readonly nodes: Nodes
  readonly figures: Figures
}

const cpuOf = ({ manager }: Side): number => cpuMs(manager.pid()) ?? Number.NaN

export const sideOf = <Measured extends Listening>(manager: Measured): Side<Measured> => ({
  manager,
  nodes: startNodes(manager.near),
  figures: { join: 0, wait: 0, beat: 0, memory: 0, back: 0, away: 0 },
})

async function joinSome(side: Side, count: number, of: number): Promise<void> {
  const { manager, nodes, figures } = side
  await nodes.prepare(count)
  const [cpu, began] = [cpuOf(side), performance.now()]
  await nodes.join(manager)
  figures.join += (cpuOf(side) - cpu) / of
  figures.wait += (performance.now() - began) / of
}

async function restart(side: Side<Manager>, count: number): Promise<void> {
  const began = performance.now()
  await side.manager.restart()
  await side.nodes.connected(count)
  side.figures.away = (performance.now() - began) / 1000
  side.figures.back = cpuOf(side) / 1000
}

/** Lets `count` nodes join each manager and stay connected, and writes what that costs into the figures of its side. */
async function joinAndConnect(sides: readonly Side[], count: number): Promise<void> {
  for (let turn = 0; turn < TURNS; turn += 1) for (const side of sides) await joinSome(side, count / TURNS, count)
  for (const side of sides) {
    await side.nodes.connect()
    await side.nodes.connected(count)
  }
}

/** Measures the joins of `count` nodes, then their heartbeats and each manager's memory. */
export async function measure(sides: readonly Side[], count: number): Promise<void> {
  await joinAndConnect(sides, count)
  await sleep(SETTLE_MS)
  // All at the same time: whatever else the machine does slows all of them.
  const before = sides.map(cpuOf)
  await sleep(WATCH_MS)
  for (const [at, side] of sides.entries()) {
    side.figures.beat = (cpuOf(side) - before[at]!) / (count * (WATCH_MS / BEAT_MS))
    side.figures.memory = memoryKb(side.manager.pid()) / 1024
  }
}

/** The same nodes on our manager and on Docker's. They are as light as they can be, so that the machine is left to the managers. */
export const scale: Area = async function* (effort): AsyncGenerator<Row, void, void> {
  const count = nodeCount(effort)
  const lack = dockerLack()
  const sides: Side<Manager>[] = []
  try {
    for (const start of lack === null ? [startOurs, startDocker] : [startOurs]) sides.push(sideOf(await start()))
    await measure(sides, count)
    for (const side of sides) await restart(side, count)
  } finally {
    for (const { manager, nodes } of sides) {
      nodes.stop()
      await manager.stop()
    }
  }
  const [ours, docker] = sides
  for (const [key, { job, unit, ...goal }] of Object.entries(MEASURES)) {
    const value = ours!.figures[key as keyof Figures]
    const other = docker?.figures[key as keyof Figures]
    const ourJob = `${job}, ${value.toPrecision(3)} ${unit}`
    yield other === undefined
      ? { job: ourJob, versus: 'Docker', absent: lack ?? '' }
      : {
          job: ourJob,
          versus: `${docker!.manager.name}, ${other.toPrecision(3)} ${unit}`,
          value: value / other,
          unit: 'of it',
          ...goal,
          median: value,
          spread: 0,
        }
  }
}
