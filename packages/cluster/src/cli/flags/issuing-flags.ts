import { parseTrustDomain, type TrustDomain } from '@leastwise/identity'
import type { IssueFrom } from '../../contract/issue-from.ts'
import { ClusterError } from '../../errors.ts'
import { type ParsedArguments, readStringOption } from './command.ts'

/** The option of `manager` that chooses the issuer of workers' certificates. */
const ISSUE_FROM_FLAG = 'issue-from'

/** @throws ClusterError `USAGE` */
export function readIssueFromFlag(given: ParsedArguments): IssueFrom {
  const from = readStringOption(given, ISSUE_FROM_FLAG) ?? 'root'
  if (from === 'intermediate' || from === 'root') return from
  throw new ClusterError('USAGE', `--${ISSUE_FROM_FLAG} takes root or intermediate`)
}

/** The option of `manager` that gives nodes SPIFFE IDs. */
const TRUST_DOMAIN_FLAG = 'spiffe-trust-domain'

// The host names that a name constraint in an intermediate can express. The SPIFFE standard also allows underscores.
const HOST_NAME_PATTERN = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/

/**
 * Parses the trust domain; null when it is not given.
 *
 * @throws ClusterError `USAGE`, IdentityError `SPIFFE_ID_MALFORMED`
 */
export function readTrustDomainFlag(given: ParsedArguments): TrustDomain | null {
  const text = readStringOption(given, TRUST_DOMAIN_FLAG)
  if (text === undefined) return null
  if (!HOST_NAME_PATTERN.test(text))
    throw new ClusterError('USAGE', `--${TRUST_DOMAIN_FLAG} takes a host name in lower case`)
  return parseTrustDomain(text)
}
