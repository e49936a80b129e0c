import { rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { onAbort } from '@leastwise/base'
import {
  asError,
  createEventStream,
  errorCodeOf,
  formatAddress,
  type ManagerAnnouncement,
  operatorSocketPath,
  prepareDataDirectory,
  translateFileSystemError,
} from '@leastwise/contract'
import { checkUnusedJoinToken } from '@leastwise/peer'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import { hasClusterState } from '../founding/state-directory.ts'
import { createWrapperFromUnlockKeyInput } from '../keys/lock-wrapper.ts'
import type { LocalRootSigner } from '../ports/root-signer.ts'
import { checkAddressesAvailable } from '../server/listen.ts'
import { serveOperatorSocket } from '../server/operators/operator-server.ts'
import { createMetadataPort } from '../server/public-metadata.ts'
import { checkMayFoundCluster } from '../settings/expected-cluster.ts'
import type { ManagerJoinSettings, ManagerSettings } from '../settings/manager-settings.ts'
import { createOrJoinCluster, withFirstKeyWrapper } from '../stores/disk/first-start.ts'
import { isManagerKeyFileLocked, openManager, type UnlockedManager } from '../stores/disk/unlock-manager.ts'
import { createOperatorRequestRouter } from './route-requests.ts'
import { serveCluster } from './serve.ts'
import type { ServingManager } from './serving.ts'

/** A manager that runs until it is closed. */
export interface RunningManager {
  /** Returns null while the manager is locked. */
  readonly serving: () => ServingManager | null
  /** Resolves when the manager is closed. The value is the error that stopped the manager, or null. */
  readonly ended: Promise<Error | null>
  /** Aborts when the manager begins to stop. */
  readonly signal: AbortSignal
  /** The error of `ended`, which is already known when the signal aborts. */
  readonly failure: () => Error | null
  readonly close: () => Promise<void>
}

/**
 * Checks a join token that was passed to a manager that has already joined. The token must belong to that manager's
 * cluster.
 */
async function checkJoinToken(
  { managers, token }: ManagerJoinSettings,
  { keys }: UnlockedManager,
  { clock, clusterId, events }: ServingManager,
  stopping: { readonly signal: AbortSignal; readonly refuse: (error: unknown) => void },
): Promise<void> {
  await checkUnusedJoinToken({
    ...stopping,
    announce: events.announce,
    clock,
    clusterId,
    token: () => token('optional'),
    addresses: managers.map(formatAddress),
    trustBundle: Buffer.from(keys.identity().trustBundle),
  })
}

const createReadyEvent = (
  { keys, engine }: UnlockedManager,
  { clusterId, nodeId, address }: ServingManager,
  operatorAddress: string | null,
): ManagerAnnouncement => ({
  event: 'ready',
  clusterId,
  nodeId,
  address,
  ...(operatorAddress === null ? {} : { operatorAddress }),
  autolock: keys.locked(),
  ...(engine.repairedBytes === null ? {} : { repaired: engine.repairedBytes }),
})

/** The directory of a manager, with the socket for operators on this machine. */
interface ManagerDirectory {
  readonly close: () => void
  /** Removes the directory if it was created for a start that has failed. Returns the error to throw. */
  readonly giveUp: (error: unknown) => unknown
}

/**
 * Opens the directory and the operator's socket. The socket also locks the directory against a second manager. A
 * replica does not need a directory.
 */
async function openManagerDirectory(
  directory: string | undefined,
  find: Parameters<typeof serveOperatorSocket>[1],
): Promise<ManagerDirectory> {
  if (directory === undefined) return { close: () => undefined, giveUp: (error) => error }
  // Validates the socket's path before anything is created.
  const socket = operatorSocketPath(directory)
  const removeNewDirectory = prepareDataDirectory(directory)
  const giveUp = (error: unknown): unknown => {
    removeNewDirectory()
    return translateFileSystemError(error, directory)
  }
  const operator = await serveOperatorSocket(directory, find).catch((error: unknown) => {
    throw giveUp(error)
  })
  const close = (): void => {
    // The socket file is removed before the socket is closed. Once the socket stops answering, a waiting manager may
    // create its own socket at this path.
    rmSync(socket, { force: true })
    operator.close()
    operator.closeAllConnections()
  }
  return { close, giveUp }
}

async function tryStartManager(settings: ManagerSettings): Promise<RunningManager> {
  const { directory = '', replicas, listen, operatorListen, shared, anchoring, join, root, trustPublic } = settings
  const metadata = trustPublic === undefined ? {} : { metadata: createMetadataPort(resolve(trustPublic)) }
  const stopped = new AbortController()
  const { signal } = stopped
  const events = createEventStream<ManagerAnnouncement>('manager', settings.onEvent)
  const { announce } = events
  let serving: ServingManager | null = null
  let isStarting = true
  let failure: Error | null = null
  let rootSigner: LocalRootSigner | null = null
  const externalCa = root?.kind === 'external-ca' ? root.settings : null

  let hadIdentity = true
  const fail = (error: unknown): void => {
    failure ??= asError(error)
    announce({ event: 'failed', code: errorCodeOf(error) ?? 'INTERNAL' })
    // The manager is closed, because a manager that cannot store its state or was evicted must not admit any node.
    close().catch(() => undefined)
  }
  const serve = async (opened: UnlockedManager): Promise<void> => {
    let opening: ServingManager
    try {
      opening = await serveCluster(opened, { settings, externalCa, rootSigner, events, fail, find, ...metadata })
    } catch (error) {
      await opened.engine.close()
      throw error
    }
    let operatorAddress: string | null = null
    try {
      if (join !== null && hadIdentity) await checkJoinToken(join, opened, opening, { signal, refuse: fail })
      if (operatorListen !== null) operatorAddress = await opening.serveOperators(operatorListen)
      signal.throwIfAborted()
    } catch (error) {
      await opening.close()
      throw failure ?? error
    }
    serving = opening
    announce(createReadyEvent(opened, opening, operatorAddress))
  }
  const open = async (unlockKey: Uint8Array | null): Promise<void> => {
    const wrapper = unlockKey === null ? null : createWrapperFromUnlockKeyInput(unlockKey)
    await serve(
      await openManager(directory, { wrapper, shared, anchoring, now: Date.now, signal, mayOpenForReading: true }),
    )
  }
  const startInDirectory = async (): Promise<void> => {
    if (root?.kind === 'signer') rootSigner = await root.open()
    hadIdentity = hasClusterState(directory)
    if (!hadIdentity) {
      if (join === null) checkMayFoundCluster(settings, directory)
      await checkAddressesAvailable([listen, operatorListen].filter((address) => address !== null))
      await withFirstKeyWrapper(
        settings,
        async (wrapper) =>
          await createOrJoinCluster(directory, { ...settings, externalCa, rootSigner, signal }, wrapper),
      )
    }
    const unlockKey = settings.unlockKey(await isManagerKeyFileLocked(directory))
    if (unlockKey === 'wait') announce({ event: 'locked', data: directory })
    else await open(unlockKey)
  }

  const find = createOperatorRequestRouter({
    serving: () => serving,
    isStarting: () => isStarting,
    open,
    events,
  })

  let begun: Promise<void> | null = null
  let tellEnd = (_: Error | null): void => undefined
  const ended = new Promise<Error | null>((resolve) => {
    tellEnd = resolve
  })
  const by = { kind: replicas?.isVisitor === true ? 'database' : 'socket' } as const
  const home = await openManagerDirectory(settings.directory, (path) => find(path, { by }))
  const end = async (): Promise<void> => {
    following[Symbol.dispose]()
    stopped.abort()
    home.close()
    try {
      await serving?.close()
      serving = null
      await rootSigner?.[Symbol.asyncDispose]()
    } finally {
      events.close()
      tellEnd(failure)
    }
  }
  // Calls `end` only once. A second run could remove the operator socket of another manager that has started in this
  // directory meanwhile.
  const close = async (): Promise<void> => {
    begun ??= end()
    await begun
  }
  const stop = (): void => {
    stopped.abort()
    if (!isStarting) close().catch(() => undefined)
  }
  const following = onAbort(settings.signal, stop)
  try {
    settings.signal.throwIfAborted()
    if (replicas === null) await startInDirectory()
    else {
      const { openReplica } = await import('../stores/replicas/open-replica.ts')
      await serve(await openReplica(replicas, { ...settings, signal }))
    }
    isStarting = false
    if (signal.aborted) await close()
  } catch (error) {
    await close()
    throw home.giveUp(error)
  }
  return { serving: () => serving, ended, signal, failure: () => failure, close }
}

/** Opens the manager in a directory or a database. At the first start it founds a cluster or joins one. */
export async function startManager(settings: ManagerSettings): Promise<RunningManager> {
  const { directory } = settings
  const located = directory === undefined ? settings : { ...settings, directory: resolveDataDirectory(directory) }
  // Each retry repeats the whole start. A stopping manager releases its socket before its log, so the log may still be
  // locked when the socket is free.
  return await retryUntilDirectoryFree(settings, async () => await tryStartManager(located))
}
