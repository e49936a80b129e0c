import { createDeadline, createSerialQueue, whenAborted } from '@leastwise/base'
import { createJob } from '@leastwise/contract'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import type { ManagerIdentity, ManagerKeys } from '../keys/manager-keys.ts'
import type { ManagerComponents } from '../ports/components.ts'
import {
  decryptLastSeenRecords,
  encryptLastSeenRecords,
  type LastSeenFile,
  type NodeLastSeen,
} from './last-seen-file.ts'

/** The interval at which the time of the last contact with each connected node is saved. */
const SAVE_INTERVAL_MS = 60_000
/** Changes within this time share one write. In a large cluster the time is longer: one millisecond for each node. */
const WRITE_DEBOUNCE_MS = 500
/** A stop or a new certificate waits this long for the database of replicas. The write itself goes on. */
const SHARED_PATIENCE_MS = 3000

export interface LastSeenOptions
  extends Pick<ManagerComponents, 'announce' | 'nodeId' | 'now' | 'presence' | 'sleep' | 'store'> {
  readonly keys: Pick<ManagerKeys, 'identity'>
  readonly file: LastSeenFile
}

/**
 * Saves each node's host name and time of last contact, so that they survive a restart. A failed write never stops the
 * manager.
 */
export interface LastSeenSaver {
  /**
   * Saves the nodes' host names and times of last contact. Pass `next` if the manager is about to switch to that
   * identity. The key of `next` can then also decrypt the file.
   */
  readonly save: (next?: ManagerIdentity) => Promise<void>
  /**
   * Saves once a minute, and a last time when the signal fires. A file on disk is also saved after each change.
   * Heartbeats cause no write.
   */
  readonly run: (signal: AbortSignal) => Promise<void>
}

/** Takes the stored contacts of the nodes of which this manager knows nothing. */
function recallUnknown({ keys, nodeId: self, presence }: LastSeenOptions, stored: Uint8Array | null): void {
  for (const { nodeId, ...sighting } of stored === null
    ? []
    : decryptLastSeenRecords(stored, keys.identity().privateKey)) {
    const { host, heardAt } = presence.seen(nodeId)
    if (nodeId !== self && host === null && heardAt === null) presence.recall(nodeId, sighting)
  }
}

/** Loads the host names and times of last contact from the previous run, and returns the object that saves them. */
export async function loadLastSeenRecords(options: LastSeenOptions): Promise<LastSeenSaver> {
  const { file, keys, nodeId: self, now, presence, sleep, store } = options
  const stored = await file.read().catch(() => new Uint8Array(0))
  recallUnknown(options, stored)

  const inTurn = createSerialQueue()
  let nextKey: Uint8Array | null = null
  /** The current content of the file; null if it is not known. */
  let written: { readonly list: string; readonly nodeKeys: readonly Uint8Array[] } | null =
    stored === null ? { list: '[]', nodeKeys: [] } : null
  let count = 0
  // The job has no signal, because the last save happens while the manager stops.
  const job = createJob('last-seen', options)
  let hasEnded = false

  const collect = (): readonly NodeLastSeen[] => {
    const at = now()
    return listNodes(store.state().membership).flatMap(({ nodeId }) => {
      const { host, heardAt: before, ...kind } = presence.seen(nodeId)
      const heardAt = presence.get(nodeId) === 'ready' ? at : before
      return nodeId === self || (host === null && heardAt === null) ? [] : [{ nodeId, host, heardAt, ...kind }]
    })
  }
  const hasUnknownNode = (): boolean => collect().length < listNodes(store.state().membership).length - 1
  const write = async (): Promise<void> => {
    // A node may have come and gone at another replica shortly before this one started.
    if (file.isShared === true && hasUnknownNode()) recallUnknown(options, await file.read())
    const sightings = collect()
    count = sightings.length
    const { privateKey } = keys.identity()
    if (nextKey !== null && Buffer.compare(nextKey, privateKey) === 0) nextKey = null
    const nodeKeys = count === 0 ? [] : nextKey === null ? [privateKey] : [privateKey, nextKey]
    const list = JSON.stringify(sightings)
    if (written?.list === list && [0, 1].every((at) => written?.nodeKeys[at] === nodeKeys[at])) return
    written = null
    await file.write(count === 0 ? null : encryptLastSeenRecords(sightings, nodeKeys))
    written = { list, nodeKeys }
  }
  const save: LastSeenSaver['save'] = async (next) => {
    if (hasEnded) return
    const saving = inTurn(async () => {
      nextKey = next?.privateKey ?? nextKey
      await write().then(job.succeeded, job.failed)
    })
    using patience = file.isShared === true ? createDeadline(undefined, SHARED_PATIENCE_MS, { sleep }) : null
    await (patience === null ? saving : Promise.race([saving, whenAborted(patience.signal)]))
  }
  return {
    save,
    run: async (signal) => {
      const refresh = async (): Promise<never> => {
        for (;;) {
          await sleep(SAVE_INTERVAL_MS, { signal })
          await save()
        }
      }
      const follow = async (): Promise<never> => {
        for (;;) {
          await save()
          if (count > 0) await sleep(Math.max(WRITE_DEBOUNCE_MS, count), { signal })
          await presence.untilSighting({ signal })
        }
      }
      // Both loops end only when the signal aborts.
      await Promise.allSettled(file.isShared === true ? [refresh()] : [refresh(), follow()])
      const last = save()
      hasEnded = true
      await last
    },
  }
}
