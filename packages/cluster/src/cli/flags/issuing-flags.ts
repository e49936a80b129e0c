import { parseTrustDomain, type TrustDomain } from '@leastwise/identity'
import type { IssueFrom } from '../../contract/issue-from.ts'
import { ClusterError } from '../../errors.ts'
import { type Given, textOf } from './command.ts'

/** The option of `manager` that chooses the issuer of workers' certificates. */
const ISSUE_FROM = 'issue-from'

/** @throws ClusterError `USAGE` */
export function issueFromIn(given: Given): IssueFrom {
  const from = textOf(given, ISSUE_FROM) ?? 'root'
  if (from === 'intermediate' || from === 'root') return from
  throw new ClusterError('USAGE', `--${ISSUE_FROM} takes root or intermediate`)
}

/** The option of `manager` that gives nodes SPIFFE IDs. */
const TRUST_DOMAIN = 'spiffe-trust-domain'

// The host names that a name constraint in an intermediate can express. The SPIFFE standard also allows underscores.
const HOST = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/

/**
 * Parses the trust domain; null when it is not given.
 *
 * @throws ClusterError `USAGE`, IdentityError `SPIFFE_ID_MALFORMED`
 */
export function trustDomainIn(given: Given): TrustDomain | null {
  const text = textOf(given, TRUST_DOMAIN)
  if (text === undefined) return null
  if (!HOST.test(text)) throw new ClusterError('USAGE', `--${TRUST_DOMAIN} takes a host name in lower case`)
  return parseTrustDomain(text)
}
