import { TrustError } from '../errors.ts'
import { checkInstant, type Repository } from '../verify/repository.ts'
import { signedWorkOf } from './signed-work.ts'

/**
 * Whether the operators have signed for a manager.
 *
 * If the policy names managers, only these are accepted, and none once the policy has expired. A node that has verified
 * no metadata accepts no manager.
 *
 * @param key - SHA-256 (hex, lower case) of the manager's public key, a SubjectPublicKeyInfo in DER.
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
