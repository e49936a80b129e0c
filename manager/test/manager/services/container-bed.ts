import { rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  type ContainerOptions,
  createUnlockKey,
  type NewService,
  openManager,
  openNode,
  restoreManager,
} from 'leastwise'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { operate, withOptions } from '../../cluster/support/operator-command.ts'
import { type MockContainer, MockEngine, mockDigestOf } from '../../support/mock-engine.ts'

export const NAME = 'registry.test/db'
export const imageOf = (content: string): string => `${NAME}@${mockDigestOf(content)}`

/** A manager, and workers that each have a mock engine. The tag `1` holds the image `first`. */
export async function startCluster() {
  const directory = tempDir()
  const data = join(directory, 'manager')
  let manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  const engines: MockEngine[] = []
  const pushed = new Map<string, string>()
  const push = (tag: string, content: string): void => {
    for (const version of [tag, mockDigestOf(content)]) pushed.set(`${NAME}:${version}`, mockDigestOf(content))
    for (const { registry } of engines) for (const [image, digest] of pushed) registry.set(image, digest)
  }
  const addWorker = async (options: Partial<ContainerOptions> = {}, terms: { readonly zone?: string } = {}) => {
    const engine = await MockEngine.start()
    const name = String(engines.push(engine))
    for (const [image, digest] of pushed) engine.registry.set(image, digest)
    const { token } = await manager.tokens.create({ role: 'worker', ...terms })
    const open = async (containers: Partial<ContainerOptions>) => {
      const settings = { directory: join(directory, name), managers: [manager.address], token }
      const node = await openNode({ ...settings, containers: { socket: engine.socket, ...containers } })
      onTestFinished(node.close)
      await until('the worker is ready', () => manager.nodes.inspect(node.id).state === 'ready')
      return node
    }
    const node = await open(options)
    return { engine, directory: join(directory, name), id: node.id, close: node.close, open }
  }
  const running = (): readonly MockContainer[] =>
    engines.flatMap(({ containers }) => [...containers.values()].filter(({ isRunning }) => isRunning))
  let unlockKey: string | null = null
  let backups = 0
  /** Backs the manager up, and returns a function that restores it at the same address. */
  const backUp = async (): Promise<() => Promise<void>> => {
    if (unlockKey === null) await manager.autolock.on({ unlockKey: (unlockKey = createUnlockKey()) })
    const key = { unlockKey }
    backups += 1
    const { file, digest } = await manager.backup(join(directory, `backup-${backups}`))
    return async () => {
      const listen = manager.address
      await manager.close()
      rmSync(data, { recursive: true })
      await restoreManager({ file, digest, ...key, directory: data })
      manager = await openManager({ directory: data, listen, ...key })
      onTestFinished(manager.close)
    }
  }
  push('1', 'first')
  return {
    get manager() {
      return manager
    },
    backUp,
    push,
    addWorker,
    running,
    apply: async (fields: Partial<NewService> = {}) =>
      await manager.services.apply({ name: 'db', image: `${NAME}:1`, monitorMs: 0, stopGraceMs: 0, ...fields }),
    settled: async () => await manager.services.settled('db'),
    reason: async (text: string) =>
      await until(`the reason "${text}"`, () => manager.services.inspect('db').reason?.includes(text) === true),
    /** Resolves with the running container that is not among `known`. */
    next: async (...known: readonly MockContainer[]) =>
      await until('a new container', () => running().find((one) => !known.includes(one)) ?? null),
    cli: async (line: string) => await operate(withOptions(line.split(' '), '--data', data)),
  }
}
