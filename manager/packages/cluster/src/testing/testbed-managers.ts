import { resolve } from 'node:path'
import type { Clock } from '@leastwise/base'
import { asError, createEventStream, errorCodeOf, type ManagerAnnouncement } from '@leastwise/contract'
import {
  checkMayFoundCluster,
  createMetadataPort,
  type Deciders,
  type ExternalRootKeyAccess,
  type LocalRootSigner,
  type ManagerOptions,
  type ManagerSettings,
  openNewClusterAuthority,
  resolveManagerOptions,
  type ServingManager,
  serveCluster,
  validateDeciders,
  validateManagerOptions,
  withFirstKeyWrapper,
} from '@leastwise/manager'
import { type Manager, toPublicManager, translateWrongKeyError } from '@leastwise/manager/open-manager'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import type { openManager } from '../opening.ts'
import { createClusterInMemory, type InMemoryManagerStorage } from './memory-manager.ts'
import type { createMemoryNetwork } from './memory-network.ts'
import { createRootRotationPacer } from './rotation-pace.ts'
import type { createSourceCallTracker } from './source-calls.ts'
import { type createTestClock, keepProcessAlive } from './test-clock.ts'

/** Shorter waits of a method are pauses before a retry. */
const MIN_TIME_LIMIT_MS = 2000

/** The parts of a testbed that its managers use. */
interface TestbedManagerDependencies {
  /** The state of each manager, by the absolute path of its directory. */
  readonly managers: Map<string, InMemoryManagerStorage>
  readonly clock: ReturnType<typeof createTestClock>
  readonly network: ReturnType<typeof createMemoryNetwork>
  readonly sourceCalls: ReturnType<typeof createSourceCallTracker>
  /**
   * One function for each open manager. The function runs the steps of that manager's root rotation that are due after
   * the clock was advanced.
   */
  readonly rotations: Set<() => Promise<void>>
  /** Locks a name, so that a manager with that name is open only once. Returns the function that releases the name. */
  readonly take: (name: string) => () => void
}

/** Copies the state of a closed manager. Returns the function that restores the copy. */
export async function backUpInMemoryManager(
  { managers, clock, take }: Pick<TestbedManagerDependencies, 'clock' | 'managers' | 'take'>,
  directory: string,
): Promise<() => Promise<void>> {
  const path = resolve(directory)
  const memory = managers.get(path)
  if (memory === undefined) throw new TypeError('backUp: give the directory of a manager that this testbed has opened')
  const whileClosed = async <Result>(work: () => Promise<Result>): Promise<Result> => {
    const leave = take(`the manager in ${path}`)
    return await work().finally(leave)
  }
  const restore = await whileClosed(memory.backUp)
  return async () => {
    await whileClosed(async () => {
      await restore(clock.now())
    })
  }
}

/**
 * Returns an `openManager` whose managers keep their state in memory. The option `directory` is only the key under
 * which a state is stored.
 */
export function createManagerOpener({
  managers,
  clock,
  network,
  sourceCalls,
  rotations,
  take,
}: TestbedManagerDependencies): typeof openManager {
  let timeLimits = 0

  /**
   * Returns the in-memory state of the manager with this directory name. If no such state exists, a new cluster is
   * created. If the creation fails, nothing is stored.
   */
  const memoryAt = async (
    path: string,
    settings: ManagerSettings,
    key: ExternalRootKeyAccess,
  ): Promise<InMemoryManagerStorage> => {
    const known = managers.get(path)
    if (known !== undefined) return known
    checkMayFoundCluster(settings, path)
    const authority = await openNewClusterAuthority({ ...settings, ...key }, clock.now())
    const memory = await withFirstKeyWrapper(
      settings,
      async (wrapper) => await createClusterInMemory(clock.now(), authority === null ? {} : { authority }, wrapper),
    )
    managers.set(path, memory)
    return memory
  }

  return async <const States extends Deciders>(options: ManagerOptions<States>): Promise<Manager<States>> => {
    const settings = resolveManagerOptions(validateManagerOptions(options))
    const deciders = validateDeciders(options.state)
    const { advertise, sources, root, trustPublic, signal } = settings
    if (settings.join !== null)
      throw new TypeError(
        'openManager of a testbed: a cluster in a testbed has one manager; leave out the options managers and token',
      )
    if (settings.replicas !== null || options.store !== undefined || settings.directory === undefined)
      throw new TypeError(
        'openManager of a testbed: a testbed has no database; give a directory instead of store or log',
      )
    signal.throwIfAborted()
    const path = resolve(settings.directory)
    const leave = await retryUntilDirectoryFree({ ...settings, clock }, () => take(`the manager in ${path}`))
    const events = createEventStream<ManagerAnnouncement>('manager', settings.onEvent, clock.now)
    const stopped = new AbortController()
    let rootSigner: LocalRootSigner | null = null
    let serving: ServingManager | null = null
    let closing: Promise<void> | null = null
    let failure: Error | null = null
    let tellEnd = (_: Error | null): void => undefined
    const ended = new Promise<Error | null>((resolve) => {
      tellEnd = resolve
    })
    const { pauseRotation, catchUp } = createRootRotationPacer(clock.now)
    const rotate = async (): Promise<void> => {
      if (serving !== null) await catchUp(serving.store)
    }
    rotations.add(rotate)
    const end = async (): Promise<void> => {
      rotations.delete(rotate)
      stopped.abort()
      signal.removeEventListener('abort', stop)
      try {
        await serving?.close()
        await rootSigner?.[Symbol.asyncDispose]()
      } finally {
        events.close()
        leave()
        tellEnd(failure)
      }
    }
    const close = async (): Promise<void> => {
      closing ??= end()
      await closing
    }
    const stop = (): void => {
      close().catch(() => undefined)
    }
    try {
      if (root?.kind === 'signer') rootSigner = await root.open()
      const key = { rootSigner, externalCa: root?.kind === 'external-ca' ? root.settings : null }
      const memory = await memoryAt(path, settings, key)
      const unlockKey = settings.unlockKey(await memory.isLocked())
      const opened = await memory.open(unlockKey === 'wait' ? null : unlockKey)
      serving = await serveCluster(opened, {
        ...key,
        settings: { ...settings, sources: sourceCalls.watch(sources) },
        clock,
        events,
        pauseRotation,
        openListener: network.listenerFor(advertise, settings.url),
        ...(trustPublic === undefined ? {} : { metadata: createMetadataPort(trustPublic) }),
        fail: (error) => {
          failure ??= asError(error)
          events.announce({ event: 'failed', code: errorCodeOf(error) ?? 'INTERNAL' })
          stop()
        },
      })
      signal.throwIfAborted()
      signal.addEventListener('abort', stop)
      const { clusterId, nodeId, address } = serving
      events.announce({ event: 'ready', clusterId, nodeId, address, autolock: opened.keys.locked() })
      const sleep: Clock['sleep'] = async (ms, given) => {
        const waiting = keepProcessAlive(clock.sleep(ms, given))
        // A long wait of a method is a time limit for work that takes real time, such as a step of a secret's rotation.
        // So `advance` gives that work some real time first.
        await (ms < MIN_TIME_LIMIT_MS ? waiting : sourceCalls.track(`time limit ${(timeLimits += 1)}`, () => waiting))
      }
      const manager = toPublicManager<States>(
        { ...serving, clock: { now: serving.clock.now, sleep } },
        { deciders, signal: stopped.signal, failure: () => failure, close, ended },
      )
      const { ended: taskEnded } = manager.tasks
      const wait: typeof taskEnded = async (...given) =>
        await (given[1]?.lostAfterMs === undefined ? taskEnded(...given) : keepProcessAlive(taskEnded(...given)))
      Object.assign(manager.tasks, { ended: wait })
      return manager
    } catch (error) {
      await close()
      throw translateWrongKeyError(error)
    }
  }
}
