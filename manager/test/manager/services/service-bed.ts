import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import type { Manager, ManagerOptions, NewService, Node, NodeOptions } from 'leastwise'
import { createTestbed } from 'leastwise/testing'

const LISTEN = '127.0.0.1:4242'

/** One start of the function `shop`. */
export interface Run {
  readonly taskId: string
  readonly node: string
  readonly spec: unknown
  /** The value of the secret `db` at the start; null if the task has none. */
  readonly value: string | null
  readonly crash: () => void
  isRunning: boolean
}

/**
 * A manager on a testbed, and nodes whose function `shop` runs until it is stopped. With the spec `broken` it fails.
 * With the spec `slow` it needs five seconds to stop.
 */
export async function openServiceBed(
  zones: Readonly<Record<string, string>>,
  more: (now: () => number) => Pick<ManagerOptions<never>, 'sources'> = () => ({}),
) {
  const bed = createTestbed()
  const options = more(bed.now)
  const openManager = async (): Promise<Manager> =>
    await bed.openManager({ directory: 'manager', listen: LISTEN, ...options })
  const runs: Run[] = []
  const nodes: Record<string, Node> = {}
  const cluster = {
    bed,
    runs,
    nodes,
    manager: await openManager(),
    running: (): readonly Run[] => runs.filter(({ isRunning }) => isRunning),
    /** The nodes of the running functions, as one sorted word. */
    places: (): string =>
      cluster
        .running()
        .map(({ node }) => node)
        .sort()
        .join(''),
    reopenManager: async (): Promise<void> => {
      cluster.manager = await openManager()
    },
    /** Backs the manager up, and returns a function that restores it. */
    backUp: async (): Promise<() => Promise<void>> => {
      await cluster.manager.close()
      const restore = await bed.backUp('manager')
      await cluster.reopenManager()
      await cluster.pass(20_000)
      return async () => {
        await cluster.manager.close()
        await restore()
        await cluster.reopenManager()
        await cluster.pass(20_000)
      }
    },
    open: async (name: string, zone?: string, settings: Partial<NodeOptions> = {}): Promise<void> => {
      const token =
        zone === undefined ? {} : { token: (await cluster.manager.tokens.create({ role: 'worker', zone })).token }
      const node = await bed.openNode({ directory: name, managers: [LISTEN], ...token, ...settings })
      nodes[name] = node
      node.run('shop', async (task, { signal }) => {
        const crashed = new AbortController()
        const hasSecret = cluster.manager.tasks.list({ id: task.id, secret: ['db', 'vault:creds'] }).length > 0
        const value = hasSecret ? task.secret('db').toString() : null
        const run = {
          taskId: task.id,
          node: name,
          spec: task.spec,
          value,
          crash: () => {
            crashed.abort()
          },
          isRunning: true,
        }
        runs.push(run)
        if (task.spec !== 'broken' && !signal.aborted)
          await Promise.race([once(signal, 'abort'), once(crashed.signal, 'abort')])
        if (task.spec === 'slow') await bed.sleep(5000)
        run.isRunning = false
        throw signal.aborted ? signal.reason : new Error('out of order')
      })
    },
    /** Lets time pass in small steps. */
    pass: async (ms: number, stepMs = 500): Promise<void> => {
      for (let passed = 0; passed < ms; passed += stepMs) {
        await bed.advance(stepMs)
        await pause(1)
      }
    },
    /** Lets time pass until a call has settled. */
    drive: async <Result>(call: Promise<Result>): Promise<Result> => {
      const state = { isOver: false }
      void Promise.allSettled([call]).then(() => Object.assign(state, { isOver: true }))
      for (let steps = 0; !state.isOver; steps += 1) {
        if (steps === 2000) throw new Error('the call does not end')
        await cluster.pass(250, 250)
      }
      return await call
    },
    settled: async () => await cluster.drive(cluster.manager.services.settled('shop')),
    apply: async (fields: Partial<NewService> = {}) =>
      await cluster.manager.services.apply({ name: 'shop', handler: 'shop', replicas: 3, ...fields }),
    [Symbol.asyncDispose]: bed.close,
  }
  await Promise.all(Object.entries(zones).map(([name, zone]) => cluster.open(name, zone)))
  return cluster
}
