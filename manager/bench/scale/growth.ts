import { QUICK, rotated, type Standing } from '@leastwise/bench/harness'
import { cpuMs, memoryKb } from '@leastwise/bench/process-use'
import { type Area, type Row, ratioRow } from '@leastwise/bench/row'
import { callManager, listFromManager } from 'leastwise/operator'
import { type OurManager, startOurs } from './managers.ts'
import { type Nodes, startNodes } from './nodes.ts'

const FEW = 300
const QUICK_FEW = 100
const TIMES = 10
/** More of each in a round. */
const MORE = 100
const ROUNDS = 5
/** So many are asked for at once, and share writes to the disk. */
const TOGETHER = 16

/** A manager that has so many secrets, tokens and tasks. */
interface Side {
  readonly manager: OurManager
  readonly nodes: Nodes
  readonly nodeId: string
  readonly count: number
  /** What a start took while there was nothing. */
  readonly empty: Start
}

interface Start {
  readonly ms: number
  readonly kb: number
}

interface Made {
  readonly id: string
}

const ask = async ({ manager }: Side, path: string, body: object): Promise<Made> =>
  await callManager<Made>(manager.data, { path, body })

const setSecret = async ({ manager }: Side, path: 'create' | 'update', name: string, value: string): Promise<void> => {
  const query = path === 'create' ? { name } : { secret: name }
  await callManager(manager.data, { path: `secret/${path}`, query, body: Buffer.from(value) })
}

const makeToken = async (side: Side): Promise<Made> => await ask(side, 'token/create', { role: 'worker', maxUses: 1 })

const runTask = async (side: Side, secret: string): Promise<Made> =>
  await ask(side, 'task/run', { node: side.nodeId, command: ['true'], secrets: [`source=${secret}`] })

async function each(count: number, act: (at: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += TOGETHER)
    await Promise.all(Array.from({ length: Math.min(TOGETHER, count - from) }, async (_, at) => await act(from + at)))
}

/** Some more of each kind, from their beginning to their end. */
const JOBS: Readonly<Record<string, (side: Side) => Promise<void>>> = {
  'create, change and remove a secret': async (side) => {
    await each(MORE, async (at) => {
      const secret = `more-${at}`
      await setSecret(side, 'create', secret, 'first')
      await setSecret(side, 'update', secret, 'second')
      await ask(side, 'secret/rm', { secret })
    })
  },
  'make and revoke a token': async (side) => {
    await each(MORE, async () => await ask(side, 'token/revoke', { token: (await makeToken(side)).id }))
  },
  'give a node a task with a secret, end it and remove it': async (side) => {
    const ids: string[] = []
    await each(MORE, async () => ids.push((await runTask(side, 'secret-0')).id))
    await side.nodes.end(ids)
    await each(MORE, async (at) => await ask(side, 'task/rm', { task: ids[at] }))
  },
}

/** What a start takes, until the manager serves. */
async function restarted(manager: OurManager): Promise<Start> {
  await manager.restart()
  return { ms: cpuMs(manager.pid()) ?? Number.NaN, kb: memoryKb(manager.pid()) }
}

async function sideWith(count: number): Promise<Side> {
  const [manager, nodes] = [await startOurs(), startNodes()]
  const empty = await restarted(manager)
  await nodes.prepare(1)
  await nodes.join(manager)
  await nodes.connect()
  await nodes.connected(1)
  const [node] = await listFromManager<Made>(manager.data, { list: 'node/ls', filters: ['role=worker'] })
  const side = { manager, nodes, nodeId: node!.id, count, empty }
  await each(count, async (at) => {
    await setSecret(side, 'create', `secret-${at}`, `value ${at}`)
    await makeToken(side)
    await runTask(side, `secret-${at}`)
  })
  return side
}

const cpuOf = ({ manager }: Side): number => cpuMs(manager.pid()) ?? Number.NaN

/** What a manager takes for one more, where there are ten times as many before. */
export const growth: Area = async function* (effort): AsyncGenerator<Row, void, void> {
  const few = effort === QUICK ? QUICK_FEW : FEW
  const sides: Side[] = []
  try {
    for (const count of [few, TIMES * few]) sides.push(await sideWith(count))
    const row = (job: string, unit: string, rates: ReadonlyMap<Side, readonly number[]>): Row => {
      const [less, more] = sides.map(
        (side): Standing => ({ name: `with ${side.count} of each`, rates: rates.get(side)! }),
      )
      return ratioRow({ job: `${job}, with ${TIMES * few} of each`, unit, atLeast: 0.7 }, more!, less!)
    }
    for (const [job, act] of Object.entries(JOBS)) {
      const rates = new Map<Side, number[]>(sides.map((side) => [side, []]))
      for (let round = -1; round < ROUNDS; round += 1)
        for (const side of rotated(sides, round + 1)) {
          const before = cpuOf(side)
          await act(side)
          if (round >= 0) rates.get(side)!.push((MORE * 1000) / (cpuOf(side) - before))
        }
      yield row(job, 'a second', rates)
    }
    const [started, kept] = [new Map<Side, number[]>(), new Map<Side, number[]>()]
    for (const side of sides) {
      const { ms, kb } = await restarted(side.manager)
      started.set(side, [(side.count * 1000) / (ms - side.empty.ms)])
      kept.set(side, [(side.count * 1024) / (kb - side.empty.kb)])
    }
    yield row('start', 'a second', started)
    yield row('memory', 'a MB', kept)
  } finally {
    for (const { manager, nodes } of sides) {
      nodes.stop()
      await manager.stop()
    }
  }
}
