import { valuesOfMap } from '@leastwise/base'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { granteeKey, indexEntriesOf } from '../parts/secrets/grant-book.ts'
import { lastRestoreTimeOf } from './last-restore.ts'
import { isMarkedSinceRestore, timeAfterRestore } from './restore-marks.ts'
import { buildMarkCommands, markTimeOf } from './stored-marks.ts'

/**
 * Returns the mark that ends the values of this name which nodes keep after a restore.
 *
 * @param from - `all`, or the key of a grantee.
 */
export const buildRevocationMarks = (
  state: ClusterState,
  name: string,
  from: string,
  now: number,
): readonly ClusterCommand[] =>
  lastRestoreTimeOf(state) === 0
    ? []
    : buildMarkCommands(state, { kind: 'revoked', name: name.toLowerCase(), from }, timeAfterRestore(state, now))

/** Whether an operator has ended the kept values of this name, in lower case, since the last restore. */
export const isRevokedSinceRestore = (state: ClusterState, name: string, from: string): boolean =>
  isMarkedSinceRestore(state, { kind: 'revoked', name, from })

/** Whether this secret was removed while a node held its value. */
export const wasRemovedWhileHeld = (state: ClusterState, secretId: string): boolean =>
  markTimeOf(state, { kind: 'removed', secretId }) > 0

/** Returns the marks that go with the revocation or the removal of a secret. A command without a time gets none. */
export function buildValueMarks(state: ClusterState, input: ClusterCommand): readonly ClusterCommand[] {
  const { now } = input
  if (now === undefined) return []
  const revoke = (secretId: string, from: string): readonly ClusterCommand[] => {
    const secret = inspectSecret(state.secrets, secretId)
    return secret === null ? [] : buildRevocationMarks(state, secret.name, from, now)
  }
  if (input.part === 'grants' && input.command.type === 'secret-revoked') {
    const { secretId, to } = input.command
    return revoke(secretId, to === undefined ? 'all' : granteeKey(to))
  }
  if (input.part !== 'secrets' || input.command.type !== 'remove') return []
  const { id } = input.command
  // A removal deletes the records of the readers. A node that has missed the revocation would seem to have a lost value.
  const isHeld = [...valuesOfMap(indexEntriesOf(state.grants.readers, id))].some(
    ({ holding }) => holding.held.length > 0,
  )
  return [...(isHeld ? buildMarkCommands(state, { kind: 'removed', secretId: id }, now) : []), ...revoke(id, 'all')]
}
