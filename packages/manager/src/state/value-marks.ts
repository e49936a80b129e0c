import { valuesOfMap } from '@leastwise/base'
import { inspectSecret } from '@leastwise/secrets/internal'
import type { ClusterCommand, ClusterState } from './cluster-state.ts'
import { lastRestoreTimeOf } from './last-restore.ts'
import { granteeKey, indexEntriesOf } from './parts/grant-book.ts'
import { buildMarkCommands, timeAfterRestore } from './restore-marks.ts'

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
    : buildMarkCommands(state, `revoked ${name.toLowerCase()} ${from}`, timeAfterRestore(state, now))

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
  return [...(isHeld ? buildMarkCommands(state, `removed ${id}`, now) : []), ...revoke(id, 'all')]
}
