import { systemClock, systemRandom } from '@leastwise/raftlog/node'
import { type EtcdClient, EtcdLogError } from '@leastwise/raftlog-etcd'
import { createId } from '@leastwise/tokens'
import { ClusterError, codeOf } from '../../../errors.ts'
import { deadlineOf } from '../../../system/deadline.ts'
import type { SightingsFile } from '../../nodes/sightings-file.ts'
import type { BackgroundWork, Engine } from '../../ports/engine.ts'
import type { ManagerParts } from '../../ports/parts.ts'
import type { Store } from '../../state/store.ts'
import { dropEntries } from '../etcd/drop-entries.ts'
import { keepSnapshots, leadForAll, signLeftovers, untilAllEnd } from '../etcd/leading.ts'
import type { EtcdMember } from '../etcd/open-log.ts'
import { openSharedStore } from '../etcd/shared-store.ts'
import { type ClaimedLog, namePostgres, retireOtherKeys, switchToKey, wrongKey } from './claim.ts'
import { answerReaders, createOutputReader } from './output-relay.ts'
import { deriveReplicaKey } from './replica-key.ts'
import { createReplicaKeys, unsupported } from './replica-keys.ts'
import { countLackingKey, hearPresence, type Replica, tellPresence } from './replica-presence.ts'
import { followRows, keyOf, readRows } from './rows.ts'
import { rolledBack, STOP_MARK, writeStopMark } from './stop-mark.ts'

/**
 * The interval at which old row versions are deleted. A timer is needed because connection reports and task output add
 * rows without adding log entries.
 */
const COMPACT_MS = 10_000
/** How long a replica that stops waits for a database that does not answer. */
const FAREWELL_MS = 3000

/** Drops old versions of rows, and finishes a change of the data key that a crash has interrupted. */
async function keepTidy({ etcd, log }: EtcdMember, { store }: BackgroundWork, signal: AbortSignal): Promise<void> {
  for (;;) {
    const { revision } = await etcd.range({ key: STOP_MARK }, { signal })
    await systemClock.sleep(COMPACT_MS, { signal })
    await etcd.compact(revision, { signal })
    await log.refresh({ signal })
    if (log.rotating) await log.rotateDek({ snapshot: store.snapshot, signal })
  }
}

function sightingsIn(client: EtcdClient, closing: AbortSignal): SightingsFile {
  const key = keyOf('sightings')
  return {
    read: async () => (await readRows(client, { key }, closing)).get(key) ?? null,
    write: async (value) => {
      const change = value === null ? ({ kind: 'delete', key } as const) : ({ kind: 'put', key, value } as const)
      using patience = deadlineOf(closing, FAREWELL_MS)
      await client.txn({ compare: [], success: [change] }, patience)
    },
  }
}

/** Returns a store that passes the errors of its writes and reads through `judge`. */
function judgedBy(store: Store, judge: (error: unknown) => unknown): Store {
  const refuse = (error: unknown): never => {
    throw judge(error)
  }
  return {
    ...store,
    commit: async (plan) => await store.commit(plan).catch(refuse),
    upToDate: async () => {
      await store.upToDate().catch(refuse)
    },
  }
}

/** A promise, and the function that resolves it. */
function createLatch(): { readonly reached: Promise<void>; readonly reach: () => void } {
  let reach = (): void => undefined
  const reached = new Promise<void>((resolve) => {
    reach = resolve
  })
  return { reached, reach }
}

/** The parts of a manager that has no disk. */
export interface ReplicaParts extends Pick<ManagerParts, 'engine' | 'keys'> {
  readonly sightingsFile: SightingsFile
}

/** The dependencies of a replica, in addition to its log. */
export interface ReplicaPorts {
  /** Opens another client, which creates the tables again if they are gone. */
  readonly connect: () => EtcdClient
  /** Saves the log's position in the rollback anchor, if there is one. */
  readonly remember: (signal: AbortSignal) => Promise<void>
}

/** Creates the log engine and the keys for identical replicas of one manager. */
export function createReplicaParts(claimed: ClaimedLog, { connect, remember }: ReplicaPorts): ReplicaParts {
  const { client, log, nodeId } = claimed
  let { key } = claimed
  const keys = createReplicaKeys(log, nodeId, () => key.wrapper)
  const replica: Replica = { client, keys, replicaId: createId(systemRandom), keyId: () => key.id }
  const closing = new AbortController()
  const { signal: closed } = closing
  const [told, heard] = [createLatch(), createLatch()]
  /** The writes that must finish when the replica stops: releasing leases, and writing the rollback marker. */
  const farewells: Promise<unknown>[] = []
  const awaitedAtClose = async (work: Promise<void>): Promise<void> => {
    farewells.push(work)
    await work
  }
  let fail = (_: unknown): void => undefined
  let isMarked = false
  const mark = async (): Promise<void> => {
    await using other = connect()
    await writeStopMark(other, systemClock.now(), closed)
  }
  /** Stops the replica after a rollback of the database, and rewords the errors of the shared log for replicas. */
  const judge = (error: unknown): unknown => {
    if (codeOf(error) === 'MEMBER_UNKNOWN') return wrongKey()
    if (codeOf(error) !== 'LOG_ROLLED_BACK') return namePostgres(error)
    if (!isMarked) {
      isMarked = true
      farewells.push(mark().catch(() => undefined))
      fail(rolledBack(null))
    }
    return rolledBack(null)
  }
  /** Advances the anchor. An anchor that proves a rollback stops the replica, even if no caller waits for the result. */
  const rememberOrStop = async (): Promise<void> => {
    await remember(closed).catch((error: unknown) => {
      throw codeOf(error) === 'LOG_ROLLED_BACK' ? judge(error) : error
    })
  }
  const obeyStopMark = async (signal: AbortSignal): Promise<void> => {
    for await (const rows of followRows(client, { key: STOP_MARK }, signal))
      if (rows.size > 0 && !isMarked) {
        isMarked = true
        fail(rolledBack(null))
      }
  }

  const engine: Engine = {
    kind: 'postgres',
    source: log,
    repairedBytes: null,
    openStore: async ({ signal, fail: stop }) => {
      const onError = (error: unknown): void => {
        const judged = judge(error)
        if (!isMarked) fail(judged)
      }
      const options = { signal, fail: onError, remember: rememberOrStop }
      const store = judgedBy(await openSharedStore(log, options), judge)
      fail = stop
      keys.follow(store, signal)
      return store
    },
    lock: () => Promise.reject(new ClusterError('INTERNAL', 'replicas change their unlock key by keepOnlyKey')),
    unlock: () => Promise.reject(unsupported('autolock off', 'the database must never hold their keys unprotected')),
    // No other manager has a key of this log.
    expel: () => Promise.resolve(),
    erase: async ({ snapshot }) => {
      await dropEntries(log, snapshot, closed)
    },
    isPrivate: () => true,
    sharePresence: async (work, { signal }) => {
      keys.shared.onChange(work.presence.repeat)
      const jobs = [
        () => tellPresence(replica, work, signal, told.reach).finally(told.reach),
        () => hearPresence(replica, work, signal, heard.reach).finally(heard.reach),
        () => answerReaders(replica, work, signal),
        () => obeyStopMark(signal),
      ]
      await awaitedAtClose(untilAllEnd(jobs, [], work.announce, signal))
    },
    background: async (work, options) => {
      const member = { nodeId, etcd: client, log, keys }
      await awaitedAtClose(leadForAll(member, work, options, [signLeftovers, keepSnapshots, keepTidy]))
    },
    replicas: {
      introduced: Promise.all([told.reached, heard.reached]).then(() => undefined),
      outputThrough: createOutputReader(replica),
      keepOnlyKey: async (unlockKey, snapshot) => {
        const next = deriveReplicaKey(unlockKey)
        const lacking = await countLackingKey(replica, next.id, closed)
        if (lacking > 0)
          throw new ClusterError(
            'REPLICA_LACKS_KEY',
            `the new unlock key is not the first key of ${lacking} of the other replicas; start each with unlockKey: [next, old] first`,
          )
        await switchToKey({ ...claimed, key }, next, closed)
        key = next
        await retireOtherKeys({ ...claimed, key }, snapshot, closed)
        await rememberOrStop()
      },
    },
    close: async () => {
      const waited = new AbortController()
      const patience = systemClock.sleep(FAREWELL_MS, waited).catch(() => undefined)
      await Promise.race([Promise.allSettled(farewells), patience])
      waited.abort()
      closing.abort(new EtcdLogError('ETCD_UNREACHABLE', 'this replica stops'))
      await log.close()
      await client.close()
    },
  }
  return { engine, keys, sightingsFile: sightingsIn(client, closed) }
}
