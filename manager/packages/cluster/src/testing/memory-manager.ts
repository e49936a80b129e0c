import {
  createFileEngine,
  createManagerKeys,
  createNewCluster,
  createWrapperFromUnlockKeyInput,
  decryptKeyFileEntries,
  type LastSeenFile,
  type LogEngine,
  listNodeIdsAwaitingSigning,
  type ManagerKeys,
  type NewClusterOptions,
  openStore,
  readClusterAndNodeId,
  recordRestore,
  type UnlockedManager,
} from '@leastwise/manager'
import type { Files } from '@leastwise/mtls/key-file/files.ts'
import { clearWrapper, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import { memoryLog } from '@leastwise/raftlog/contract/memory-log.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'

/** The state of a manager that has no data directory. */
export interface InMemoryManagerStorage {
  readonly isLocked: () => Promise<boolean>
  /**
   * Opens the manager's in-memory key file and log.
   *
   * @param unlockKey - Null if the manager is not locked.
   */
  readonly open: (unlockKey: Uint8Array | null) => Promise<UnlockedManager>
  /** Copies the state of the closed manager. The returned function restores that copy at the time `now`. */
  readonly backUp: () => Promise<(now: number) => Promise<void>>
}

async function copyLog(log: SealedLog): Promise<SealedLog> {
  const next = memoryLog()
  const snapshot = await log.loadSnapshot()
  if (snapshot !== null) await next.installSnapshot(snapshot)
  for await (const { term, data } of log.entries(snapshot === null ? {} : { from: snapshot.index + 1n }))
    await next.append([data], { term })
  return next
}

/** A directory in memory, for key files. `given` holds the content by path. */
function createMemoryFiles(given?: Map<string, Uint8Array<ArrayBuffer>>): Files {
  const files = given ?? new Map<string, Uint8Array<ArrayBuffer>>()
  const nothing = async (): Promise<void> => {
    await Promise.resolve()
  }
  return {
    user: () => null,
    facts: async () => await Promise.resolve(null),
    read: async (path) => {
      const bytes = files.get(path)
      return await Promise.resolve(
        bytes === undefined ? null : { bytes: bytes.slice(), mode: 0o600, owner: 0, kind: 'file' as const },
      )
    },
    create: async (path) =>
      await Promise.resolve({
        write: async (bytes) => {
          files.set(path, bytes.slice())
          await Promise.resolve()
        },
        sync: nothing,
        close: nothing,
      }),
    rename: async (from, to) => {
      files.set(to, files.get(from) ?? new Uint8Array())
      files.delete(from)
      await Promise.resolve()
    },
    syncDirectory: nothing,
    list: async () => await Promise.resolve([]),
    remove: async (path) => {
      files.delete(path)
      await Promise.resolve()
    },
  }
}

/** Founds a cluster whose log and key file are in memory. */
export async function createClusterInMemory(
  now: number,
  options: NewClusterOptions,
  firstWrapper: KeyWrapper = clearWrapper,
): Promise<InMemoryManagerStorage> {
  const files = new Map<string, Uint8Array<ArrayBuffer>>()
  const file = await openKeyFile('/node.key', { files: createMemoryFiles(files) })
  let log = memoryLog()
  let sightings: Uint8Array | null = null
  const sightingsFile: LastSeenFile = {
    read: async () => await Promise.resolve(sightings),
    write: async (bytes) => {
      sightings = await Promise.resolve(bytes)
    },
  }
  /**
   * Returns the log engine of this manager. The in-memory log is not encrypted, so locking the manager changes only the
   * key that encrypts the key file.
   */
  const engineOf = (keys: ManagerKeys): LogEngine => ({
    ...createFileEngine(log, keys),
    lock: async (wrapper, { identity }) => {
      await keys.withIdentity(identity, async () => {
        await keys.keyStore.save(new Uint8Array(1), wrapper)
      })
      return null
    },
    unlock: async () => {
      await keys.keyStore.save(new Uint8Array(1), clearWrapper)
    },
    // An in-memory manager never has an interrupted key change, so the background work does not need to resume one.
    background: async ({ issuing, store }) => {
      await issuing.issueAll(listNodeIdsAwaitingSigning(store))
    },
    close: async () => {
      const next = await copyLog(log)
      await log.close()
      log = next
    },
  })
  const { identity, orders } = await createNewCluster(now, options)
  await file.save({ ...identity, companion: {} }, firstWrapper)
  await (await openStore(log)).commit(() => orders)
  return {
    isLocked: async () => (await file.inspect())?.locked === true,
    backUp: async () => {
      const copy = { files: new Map(files), log: await copyLog(log) }
      return async (time) => {
        for (const [path, bytes] of copy.files) files.set(path, bytes)
        log = await copyLog(copy.log)
        sightings = null
        await recordRestore(log, time)
      }
    },
    open: async (unlockKey) => {
      const wrapper = unlockKey === null ? clearWrapper : createWrapperFromUnlockKeyInput(unlockKey)
      const content = await file.load(wrapper)
      if (content === null) throw new TypeError('the key file was saved when the cluster was founded')
      const keys = createManagerKeys({ file, wrapper, content, sealed: await decryptKeyFileEntries(content, wrapper) })
      return { ...readClusterAndNodeId(content), keys, sightingsFile, engine: engineOf(keys) }
    },
  }
}
