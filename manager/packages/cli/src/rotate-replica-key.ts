import {
  type AutolockAnswer,
  ClusterError,
  encodeRequest,
  extractCredential,
  rotateAutolock,
} from '@leastwise/contract'
import {
  deriveReplicaKey,
  type ReplicaKey,
  type ReplicaLog,
  readClusterClaim,
  readUnlockKeyRow,
} from '@leastwise/manager'
import { callManager } from '@leastwise/operator'
import type { ClientSideCall, ParsedArguments } from './flags/command.ts'
import { readPostgresFlags } from './flags/stores/postgres-flags.ts'

/**
 * Whether one of the unlock keys in `others` opens the database. Also true if an earlier change to the unlock key
 * `next` has retired one of those keys.
 */
async function isAnyOldUnlockKeyKnownToDatabase(
  log: ReplicaLog,
  next: ReplicaKey,
  others: readonly ReplicaKey[],
): Promise<boolean> {
  await using client = log.connect({ mustExist: true })
  const claim = await readClusterClaim(client, new AbortController().signal)
  const retired = readUnlockKeyRow(claim, next)?.retired ?? []
  return others.some((key) => key.id !== next.id && (retired.includes(key.id) || readUnlockKeyRow(claim, key) !== null))
}

/**
 * Makes the first key in `LEASTWISE_UNLOCK_KEY` the only unlock key of the replicas. The answer omits the key, because
 * the operator already has the key.
 *
 * @throws ClusterError `USAGE` if the first key would not replace any other key in `LEASTWISE_UNLOCK_KEY`.
 */
export async function* rotateReplicaKey(
  given: ParsedArguments,
  target: Parameters<ClientSideCall['parts']>[0],
): AsyncGenerator<AutolockAnswer, void, void> {
  const { log, unlockKey: keys } = readPostgresFlags(given)
  const [next = '', ...others] = keys.map((key) => extractCredential('unlock key', key))
  if (!(await isAnyOldUnlockKeyKnownToDatabase(log, deriveReplicaKey(next), others.map(deriveReplicaKey))))
    throw new ClusterError(
      'USAGE',
      'the first key in LEASTWISE_UNLOCK_KEY replaces no other; make a key with createUnlockKey, roll out NEXT,OLD to the replicas, and give both keys in that order',
    )
  const request = encodeRequest(rotateAutolock, { unlockKey: next })
  const { unlockKey: _, ...answer } = await callManager<AutolockAnswer>(await target(), request)
  yield answer
}
