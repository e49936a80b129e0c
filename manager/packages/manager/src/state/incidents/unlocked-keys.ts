import { hash } from 'node:crypto'
import type { Warning } from '@leastwise/contract'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { requireFoundedAuthority } from '../founded-cluster.ts'
import { listRootsWithKeyInLog } from '../parts/identity/authority.ts'
import { listTaskKeySets } from '../parts/identity/task-keys.ts'

// Autolock encrypts the keys in the log from then on. An earlier copy of the disk still has them. Some of these keys
// cannot be replaced without an operator, because other systems trust them.

const listRootKeyIds = (state: ClusterState): readonly string[] =>
  listRootsWithKeyInLog(requireFoundedAuthority(state)).map((certificate) => hash('sha256', certificate))

const listTaskKeyIds = ({ taskKeys }: ClusterState): readonly string[] =>
  listTaskKeySets(taskKeys.ring).map(({ id }) => id)

/** Returns the command that records which keys a manager has stored without a lock. */
export const buildUnlockedKeysCommand = (state: ClusterState, nodeId: string): ClusterCommand => ({
  part: 'managers',
  command: { type: 'note-unlocked-keys', nodeId, keyIds: [...listRootKeyIds(state), ...listTaskKeyIds(state)] },
})

/** Returns a warning for each kind of key that was stored without a lock, and is still trusted. */
export function listUnlockedKeyWarnings(state: ClusterState): readonly Warning[] {
  const unlocked = new Set([...state.managers.values()].flatMap(({ unlockedKeyIds = [] }) => unlockedKeyIds))
  const isUnlocked = (id: string): boolean => unlocked.has(id)
  const [{ intermediates = [] }] = requireFoundedAuthority(state).roots
  const warnings: Warning[] = []
  if (listRootKeyIds(state).some(isUnlocked))
    warnings.push({ kind: 'root-exposed', count: 1, some: [intermediates.length > 0 ? 'intermediate' : 'root'] })
  if (listTaskKeyIds(state).some(isUnlocked)) warnings.push({ kind: 'task-keys-exposed', count: 1, some: [] })
  return warnings
}
