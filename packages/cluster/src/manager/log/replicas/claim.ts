import { RaftLogError } from '@leastwise/raftlog'
import { systemClock } from '@leastwise/raftlog/node'
import {
  type Compare,
  type EtcdClient,
  type KeyPin,
  memoryEtcd,
  type Operation,
  type SharedLog,
} from '@leastwise/raftlog-etcd'
import { createEtcdLog, openEtcdLog } from '@leastwise/raftlog-etcd/node'
import { codeOf } from '../../../errors.ts'
import { fieldsIn } from '../../../storage/plain-data.ts'
import type { ManagerIdentity } from '../../keys/manager-keys.ts'
import { decide, evolve } from '../../state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { snapshotOf } from '../../state/store.ts'
import { LOG_ID } from '../etcd/open-member.ts'
import type { ReplicaKey } from './replica-key.ts'
import { folderOf, keyOf, openRow, type Rows, readRows, sealRow } from './rows.ts'
import { STOP_MARK } from './stop-mark.ts'

/** The ids of a cluster and of its one manager. */
export interface ClusterIds {
  readonly clusterId: string
  readonly nodeId: string
}

/** The log as one unlock key has opened it. */
export interface ClaimedLog extends ClusterIds {
  readonly client: EtcdClient
  readonly log: SharedLog
  readonly key: ReplicaKey
}

const CLUSTER = keyOf('claim/cluster')

/** The row that lets the unlock key with this id find the log. */
export const keyRowOf = (id: string): string => keyOf(`claim/keys/${id}`)

export const readClaim = async (client: EtcdClient, signal: AbortSignal): Promise<Rows> =>
  await readRows(client, folderOf('claim'), signal)

export const isClaimed = (claim: Rows): boolean => claim.has(CLUSTER)

/** Any writer of the database can make a log for a public box key. The pin shows which log is the cluster's. */
export function putKeyRow(
  { id, rowSecret }: ReplicaKey,
  { clusterId, nodeId }: ClusterIds,
  pin: KeyPin,
): Operation & { readonly kind: 'put' } {
  const key = keyRowOf(id)
  return { kind: 'put', key, value: sealRow(rowSecret, key, { clusterId, nodeId, ...pin }) }
}

/** A cluster that is about to move into a database. */
export interface NewClaim extends ClusterIds {
  readonly state: ClusterState
  /** The index of the last entry that is part of the state. */
  readonly index: bigint
  readonly identity: ManagerIdentity
}

/** Adds the manager's identity to the state. The former addresses and releases of managers no longer apply. */
function withIdentity({ state, identity: { privateKey, certificateChain } }: NewClaim): ClusterState {
  const commands: ClusterCommand[] = [
    ...[...state.managers.keys()].map(
      (id) => ({ part: 'managers', command: { type: 'withdraw', nodeId: id } }) as const,
    ),
    { part: 'replicas', command: { privateKey, certificateChain: certificateChain ?? '' } },
  ]
  return decide(state, commands).reduce(evolve, state)
}

/**
 * Builds the log in memory, and copies it into the database unless that has a cluster. The last transaction writes the
 * head and the claim. It also deletes what interrupted attempts have left, so a crash blocks nothing.
 *
 * @returns false if the database has a cluster or a stop mark.
 */
export async function claimDatabase(
  client: EtcdClient,
  cluster: NewClaim,
  key: ReplicaKey,
  signal: AbortSignal,
): Promise<boolean> {
  const { clusterId } = cluster
  await using memory = memoryEtcd({ clock: systemClock }).connect()
  await using log = await createEtcdLog({ etcd: memory, clusterId, logId: LOG_ID, member: key }, { signal })
  await log.installSnapshot(await snapshotOf(withIdentity(cluster), cluster.index, 1n))
  const all = { key: '/leastwise/', end: '/leastwise0' }
  const puts = [...(await readRows(memory, all, signal))].map(
    ([at, value]) => ({ kind: 'put', key: at, value }) as const,
  )
  const chunks = puts.filter((put) => put.key.includes('/snapshots/'))
  const compare = [CLUSTER, STOP_MARK].map((at): Compare => ({ key: at, target: 'version', is: '=', value: 0n }))
  const early = chunks.slice(0, -1)
  for (const chunk of early) if (!(await client.txn({ compare, success: [chunk] }, { signal })).succeeded) return false
  const success: Operation[] = [
    { kind: 'delete', key: all.key, end: `${all.key}${clusterId}/` },
    { kind: 'delete', key: `${all.key}${clusterId}0`, end: all.end },
    ...puts.filter((put) => !early.includes(put)),
    putKeyRow(key, cluster, log.membership.pin),
    { kind: 'put', key: CLUSTER, value: Buffer.from(clusterId) },
  ]
  return (await client.txn({ compare, success }, { signal })).succeeded
}

export const wrongKey = (): RaftLogError =>
  new RaftLogError(
    'KEYS_WRONG',
    'this is not an unlock key of the cluster in the database; give the one that was set last',
  )

/**
 * Opens the log with the first of the keys that is in force.
 *
 * @throws RaftLogError `KEYS_WRONG`, `RECORD_NOT_AUTHENTIC`
 */
export async function openClaimedLog(
  client: EtcdClient,
  claim: Rows,
  keys: readonly ReplicaKey[],
  signal: AbortSignal,
): Promise<ClaimedLog> {
  for (const key of keys) {
    const row = claim.get(keyRowOf(key.id))
    if (row === undefined) continue
    const fields = { clusterId: 'string', nodeId: 'string', generation: 'number', mark: 'string' } as const
    const said = fieldsIn(openRow(key.rowSecret, keyRowOf(key.id), row), fields)
    if (said === null)
      throw new RaftLogError(
        'RECORD_NOT_AUTHENTIC',
        'the row of this unlock key was changed; find out who can write to the database, and restore it from a backup',
      )
    const { clusterId, nodeId, ...pin } = said
    try {
      const log = await openEtcdLog({ etcd: client, clusterId, logId: LOG_ID, member: key, pin }, { signal })
      return { client, log, key, clusterId, nodeId }
    } catch (error) {
      // A crash has left the row of a retired key.
      if (codeOf(error) !== 'MEMBER_UNKNOWN') throw error
    }
  }
  throw wrongKey()
}

/** Lets another unlock key open the log, and goes on under that key. It can be repeated. */
export async function switchToKey(claimed: ClaimedLog, key: ReplicaKey, signal: AbortSignal): Promise<void> {
  const { client, log } = claimed
  await log.membership.admit({ id: key.id, publicKey: key.key.publicKey })
  await client.txn({ compare: [], success: [putKeyRow(key, claimed, log.membership.pin)] }, { signal })
  await log.membership.become(key, { signal })
}
