import {
  type Actor,
  type AuditRecord,
  type AuditTarget,
  type OperatorRemoval,
  rotateAutolock,
  rotateRoot,
  startAutolock,
  stopAutolock,
  unlockManager,
} from '@leastwise/contract'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { certificateFingerprint } from '../../ca/issuing/fingerprint.ts'
import { findAuditRecords } from '../../state/audit/find-records.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { omitsOriginOfRootKey } from '../../state/events/older-data.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'

type KnownKeys = NonNullable<OperatorRemoval['keys']>

const KEY_OPERATIONS = [rotateAutolock, rotateRoot, startAutolock, stopAutolock, unlockManager].map(
  ({ path }) => `"operation":"${path}"`,
)

const fingerprintOf = (pem: string): string => certificateFingerprint(parseCertificate(pem))

/** Returns what the audit record of a root rotation says about the new root. */
export const toRootTarget = (certificate: string, isBrought: boolean): AuditTarget =>
  isBrought ? { kind: 'root', key: 'brought', fingerprint: fingerprintOf(certificate) } : { kind: 'root', key: 'new' }

/** A caller knows the unlock key that it has set or typed, until somebody sets another one. */
function listUnlockKeys(
  state: ClusterState,
  records: readonly AuditRecord[],
  isLeaver: (by: Actor) => boolean,
): KnownKeys {
  const known = new Set<string>()
  for (const { operation, by, targets } of records) {
    const id = targets.find(({ kind }) => kind === 'node')?.id
    if (id === undefined) continue
    if (operation !== unlockManager.path) known.delete(id)
    if (operation !== stopAutolock.path && isLeaver(by)) known.add(id)
  }
  return [...known].flatMap((id) => (nodeOf(state.membership, id) === null ? [] : { kind: 'unlock-key' as const, id }))
}

function listRootKeys(
  state: ClusterState,
  records: readonly AuditRecord[],
  isLeaver: (by: Actor) => boolean,
): KnownKeys {
  const { roots, rotation } = requireFoundedAuthority(state)
  const newest = rotation?.target?.root.certificate ?? roots[0].certificate
  const trusted = [newest, ...roots.map(({ certificate }) => certificate), ...(rotation?.givenUp ?? [])]
  const rotations = records.filter(({ operation }) => operation === rotateRoot.path)
  const brought = rotations.flatMap((record) => {
    if (!isLeaver(record.by)) return []
    if (record === rotations.at(-1) && omitsOriginOfRootKey(record)) return fingerprintOf(newest)
    return record.targets.find(({ kind }) => kind === 'root')?.['fingerprint']
  })
  return [...new Set(trusted.map(fingerprintOf))].flatMap((id) =>
    brought.includes(id) ? { kind: 'root-key' as const, id } : [],
  )
}

/** Returns the keys that a leaver has brought according to the audit trail, and that are still in use. */
export async function listKnownKeys(state: ClusterState, isLeaver: (by: Actor) => boolean): Promise<KnownKeys> {
  const records = await findAuditRecords(state.audit, KEY_OPERATIONS)
  return [...listRootKeys(state, records, isLeaver), ...listUnlockKeys(state, records, isLeaver)]
}
