import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { type Contestant, type Effort, race, summarize } from '@leastwise/bench/harness'
import { type Area, type Row, ratioRow } from '@leastwise/bench/row'
import { type Manager, type Node, openManager, openNode } from 'leastwise'

const COPIES_PER_NODE = 3
const NODES = 3
const [FEW, MANY] = [100, 1000]
/** The two costs count as the same within the noise of a disk. */
const SAME_COST = 0.8

/** A manager with its log on disk, and nodes over TLS that run the function `copy`. */
async function openCluster(directory: string) {
  const manager: Manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker', uses: Infinity })
  const nodes: Node[] = []
  const starts = new EventTarget()
  let started = 0
  const addNode = async (): Promise<Node> => {
    const node = await openNode({ directory: join(directory, `${nodes.length}`), managers: [manager.address], token })
    nodes.push(node)
    node.run('copy', async (_task, { signal }) => {
      started += 1
      starts.dispatchEvent(new Event('start'))
      if (!signal.aborted) await once(signal, 'abort')
    })
    return node
  }
  /** Makes a change, and resolves when that many functions have begun. */
  const untilStarts = async (count: number, change: () => Promise<unknown>): Promise<void> => {
    const wanted = started + count
    await change()
    while (started < wanted) await once(starts, 'start')
  }
  await manager.secrets.create({ name: 'password', value: 'correct horse' })
  const apply = async (name: string, replicas: number, version = 0): Promise<unknown> =>
    await manager.services.apply({
      ...{ name, replicas, handler: 'copy', spec: version },
      ...{ secrets: { password: 'password' }, monitorMs: 0 },
    })
  const close = async (): Promise<void> => {
    await Promise.allSettled(nodes.map((node) => node.close()))
    await manager.close()
  }
  for (let count = 0; count < NODES; count += 1) await addNode()
  return { manager, addNode, untilStarts, apply, [Symbol.asyncDispose]: close }
}

async function measureMove(directory: string, { rounds }: Effort): Promise<Row> {
  await using cluster = await openCluster(directory)
  const { services, nodes } = cluster.manager
  const times: number[] = []
  for (let round = 0; round < rounds; round += 1) {
    await cluster.apply('shop', NODES * COPIES_PER_NODE, round)
    const { tasks } = await services.settled('shop')
    const { nodeId } = tasks[0]!
    const began = performance.now()
    await cluster.untilStarts(tasks.filter((task) => task.nodeId === nodeId).length, () => nodes.evict(nodeId))
    times.push(performance.now() - began)
    await cluster.addNode()
  }
  const { median, spread } = summarize(times)
  const job = `from node rm until its ${COPIES_PER_NODE} copies run elsewhere, as functions`
  return { job, versus: 'the goal', value: median, median, spread, unit: 'ms', atMost: 1000 }
}

async function measureChange(directory: string, effort: Effort): Promise<Row> {
  await using few = await openCluster(join(directory, 'few'))
  await using many = await openCluster(join(directory, 'many'))
  const prepare = async (cluster: typeof few, count: number): Promise<Contestant> => {
    const names = Array.from({ length: count }, (_, at) => `service-${at}`)
    await cluster.untilStarts(
      count,
      async () => await Promise.all(names.map(async (name) => await cluster.apply(name, 1))),
    )
    let version = 0
    return {
      name: `${count} services`,
      units: 1,
      run: async () => {
        version += 1
        const name = names[version % count]!
        await cluster.untilStarts(1, async () => await cluster.apply(name, 1, version))
        await cluster.manager.services.settled(name)
      },
    }
  }
  const [withMany, withFew] = await race([await prepare(many, MANY), await prepare(few, FEW)], effort)
  const job = `a change of one service until its new copy runs, among ${MANY} services`
  return ratioRow({ job, unit: 'changes/s', atLeast: SAME_COST }, withMany!, withFew!)
}

/** How fast copies move, and whether the number of services changes the cost of one change. */
export const services: Area = async function* (effort) {
  const directory = diskDirectory()
  try {
    yield await measureMove(join(directory, 'move'), effort)
    yield await measureChange(directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
