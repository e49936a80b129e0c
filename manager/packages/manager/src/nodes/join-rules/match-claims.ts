import { quoteClaim, readClaim } from '@leastwise/peer'
import { OWNER_IDENTIFYING_CLAIMS } from './define-rule.ts'
import { JoinRefusal } from './refusal.ts'

/**
 * Returns the claim with this name, or a nested claim whose names are joined by dots. A name can itself contain dots,
 * so the longest name that exists is taken at each level.
 */
function findClaim(claims: unknown, path: string): unknown {
  if (Array.isArray(claims)) return undefined
  for (let end = path.length; end > 0; end = path.lastIndexOf('.', end - 1)) {
    const value = readClaim(claims, path.slice(0, end))
    if (value !== undefined) return end === path.length ? value : findClaim(value, path.slice(end + 1))
  }
  return undefined
}

export const describeDifference = (name: string, value: unknown, wanted: string): string =>
  `the claim ${name} of the JWT is ${quoteClaim(value)}, and the rule needs ${quoteClaim(wanted)}`

const claimEquals = (value: unknown, wanted: string): boolean =>
  (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') && String(value) === wanted

/** Throws a {@link JoinRefusal} unless each required claim has its value. A list matches by one of its members. */
export function checkClaims(claims: object, required: Readonly<Record<string, string>>): void {
  for (const [name, wanted] of Object.entries(required)) {
    const value = findClaim(claims, name)
    // A JWT has one owner. A list could name the accounts that a stranger may only visit.
    const members = OWNER_IDENTIFYING_CLAIMS.includes(name) ? [value] : [value].flat()
    if (!members.some((one) => claimEquals(one, wanted)))
      throw new JoinRefusal('claims', describeDifference(name, value, wanted))
  }
}
