import { errorCodeOf } from '@leastwise/contract'
import {
  type EtcdClient,
  EtcdLogError,
  type KeyPin,
  type LogHead,
  openMemberKey,
  type SharedLog,
} from '@leastwise/raftlog-etcd'
import { openEtcdLog } from '@leastwise/raftlog-etcd/node'
import type { LogEngine, SharedLogMember } from '../../ports/engine.ts'
import { encodePlainData } from '../../state/log/plain-data.ts'
import { prepareLogAfterRollback } from '../shared/accept-rollback.ts'
import { CLUSTER_LOG_ID, MEMBERSHIP_ENTRY_NAME } from '../shared/member.ts'
import { logMemberIdOf } from '../shared/member-id.ts'
import { createWriteTurns } from '../shared/write-turns.ts'
import { requestAdmission } from './admission.ts'
import { createEtcdEngine } from './etcd-engine.ts'
import { decodeKeyPin, decodeLogMembership, encodeLogMembership } from './own-membership.ts'

/** How long to wait for admission. Another manager must be running and must notice the request. */
export const ADMISSION_WAIT_MS = 30_000

export interface OpenLogMemberOptions extends SharedLogMember {
  readonly etcd: EtcdClient
  /**
   * The epoch number that the operator has passed to accept a rolled-back log; null if the operator has passed none.
   */
  readonly accepted: number | null
}

/** The name of the key file entry that holds the fingerprint of a data key which this manager is about to create. */
const PENDING_KEY_PIN_ENTRY_NAME = 'etcd-coming-key'

const hasErrorCode = (error: unknown, ...codes: readonly string[]): boolean => codes.includes(errorCodeOf(error) ?? '')

/** Opens the shared log as this manager. Asks for admission first if this manager is not admitted yet. */
export async function openLogAsMember(parts: OpenLogMemberOptions): Promise<LogEngine> {
  const { etcd, clusterId, nodeId, keys, now, signal, accepted } = parts
  let own = await decodeLogMembership(parts.bytes, keys.wrapper())
  const key = openMemberKey(own.secretKey)
  const id = logMemberIdOf(nodeId, own.number)
  const tickets = `/leastwise-orchestrator/${clusterId}/turns`
  const turns = createWriteTurns(etcd, { key: `${tickets}/`, end: `${tickets}0` })
  const ask = async (): Promise<KeyPin> =>
    await requestAdmission({
      etcd,
      identity: keys.identity(),
      now,
      waitMs: ADMISSION_WAIT_MS,
      signal,
      request: { clusterId, nodeId, memberId: id, boxKey: key.publicKey, at: now() },
    })
  const open = async (known: { readonly pin?: KeyPin; readonly remembered?: LogHead }): Promise<SharedLog> =>
    await openEtcdLog(
      {
        etcd,
        clusterId,
        logId: CLUSTER_LOG_ID,
        member: { id, key },
        ...known,
        beginChange: turns.begin,
        onNewKey: async ({ generation, mark }) => {
          await keys.saveSealed(PENDING_KEY_PIN_ENTRY_NAME, encodePlainData({ generation, mark }))
        },
      },
      { signal },
    )
  if (own.pin === null) {
    own = { ...own, pin: await ask() }
    await keys.saveCompanion(MEMBERSHIP_ENTRY_NAME, await encodeLogMembership(own, keys.wrapper()))
  }
  // The log must match the data key that another manager has confirmed, and the last position that this manager has
  // seen. So an etcd that was rolled back is refused.
  const remembered = own.head === null ? {} : { remembered: own.head }
  const pinned = async (pin: KeyPin | null): Promise<SharedLog> =>
    await open({ ...(pin === null ? {} : { pin }), ...remembered })

  /**
   * Opens the log when its data key is newer than the key that this manager has saved. This manager may have created
   * the newer key just before a crash. Otherwise another manager must confirm the newer key.
   */
  const confirmed = async (): Promise<SharedLog> => {
    const coming = decodeKeyPin(keys.sealed(PENDING_KEY_PIN_ENTRY_NAME))
    if (coming !== null) {
      const log = await pinned(coming).catch((error: unknown) => {
        if (hasErrorCode(error, 'LOG_UNCONFIRMED', 'LOG_ROLLED_BACK', 'ROSTER_NOT_AUTHENTIC')) return null
        throw error
      })
      if (log !== null) return log
    }
    return await pinned(await ask())
  }
  const log = await pinned(own.pin).catch(async (refusal: unknown) => {
    if (!hasErrorCode(refusal, ...LOG_REFUSAL_CODES)) throw refusal
    const epoch = (own.epoch ?? 0) + 1
    if (accepted === epoch) {
      own = { ...own, epoch }
      const older = await open({})
      try {
        await prepareLogAfterRollback(older, { signal, trustBundle: keys.identity().trustBundle })
      } catch (error) {
        await older.close()
        throw error
      }
      return older
    }
    if (hasErrorCode(refusal, 'LOG_ROLLED_BACK'))
      throw refusedLogError(
        'LOG_ROLLED_BACK',
        'the log is older than what this manager has seen; restore the newest state of etcd',
        'what was written since is lost, evictions and locks included',
        epoch,
      )
    return await confirmed().catch((error: unknown) => {
      if (!hasErrorCode(error, ...LOG_REFUSAL_CODES, 'ADMISSION_REFUSED')) throw error
      throw refusedLogError(
        'LOG_UNCONFIRMED',
        'the data key was changed while this manager was away, and no other one confirms that; start one that was there',
        'a manager that was removed may have made it up',
        epoch,
      )
    })
  })
  return createEtcdEngine({ nodeId, client: etcd, log, keys, turns }, own)
}

const LOG_REFUSAL_CODES = ['LOG_UNCONFIRMED', 'LOG_ROLLED_BACK']

const refusedLogError = (
  code: 'LOG_ROLLED_BACK' | 'LOG_UNCONFIRMED',
  what: string,
  cost: string,
  epoch: number,
): EtcdLogError =>
  new EtcdLogError(
    code,
    `${what}; if there is none, --accept-rolled-back-log ${epoch} takes what etcd holds as it is (${cost})`,
  )
