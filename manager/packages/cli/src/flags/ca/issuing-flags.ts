import { ClusterError, type IssueFrom } from '@leastwise/contract'
import { parseTrustDomain, type TrustDomain } from '@leastwise/identity/certificate/names/spiffe-id.ts'
import { type ParsedArguments, readStringOption } from '../command.ts'

/** The flag of `leastwise manager` that selects which CA issues the certificates of workers. */
const ISSUE_FROM_FLAG = 'issue-from'

/** @throws ClusterError `USAGE` */
export function readIssueFromFlag(given: ParsedArguments): IssueFrom {
  const from = readStringOption(given, ISSUE_FROM_FLAG) ?? 'root'
  if (from === 'intermediate' || from === 'root') return from
  throw new ClusterError('USAGE', `--${ISSUE_FROM_FLAG} takes root or intermediate`)
}

/** The flag of `leastwise manager` that sets the trust domain for the SPIFFE IDs of nodes. */
const TRUST_DOMAIN_FLAG = 'spiffe-trust-domain'

// Matches the host names that a name constraint of an intermediate CA can express. This is stricter than the SPIFFE
// standard, which also allows underscores.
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
