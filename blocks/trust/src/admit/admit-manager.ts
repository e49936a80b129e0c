import { TrustError } from '../errors.ts'
import { checkInstant, type Repository } from '../verify/repository.ts'
import { signedWorkOf } from './signed-work.ts'

/**
 * Whether the signed policy allows a node to trust the manager with this public key.
 *
 * If the policy lists managers, only those are accepted, and none after the metadata has expired. Without such a list,
 * every manager is accepted. A node that has verified no metadata accepts no manager.
 *
 * @param key - The SHA-256 of the manager's public key (a SubjectPublicKeyInfo in DER), in lower-case hex.
 */
export function admitManager(repository: Repository | null, key: string, now: number): boolean {
  const policy = repository === null ? null : signedWorkOf(repository).policy
  if (repository === null || policy === null) return false
  if (policy.managers === undefined) return true
  try {
    checkInstant(repository, now)
  } catch (error) {
    if (error instanceof TrustError) return false
    throw error
  }
  return policy.managers.includes(key)
}

/**
 * Returns the keys that {@link admitManager} accepts until the metadata expires, or `null` if it accepts every manager.
 */
export function listSignedManagers(repository: Repository | null): readonly string[] | null {
  const policy = repository === null ? null : signedWorkOf(repository).policy
  return policy === null ? [] : (policy.managers?.slice() ?? null)
}
