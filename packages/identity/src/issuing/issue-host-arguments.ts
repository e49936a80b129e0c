// The grant of `issueHostCertificate`, and the checks of a caller's mistakes.

import { checkEpochMs, checkNumberType, checkObject, type Now, readNow } from '@leastwise/base'
import { checkHasPorts } from '../helpers/argument-checks.ts'
import { type HostName, parseHosts } from './host-names.ts'
import type { IssueOptions } from './issue-arguments.ts'

/** The names and the lifetime of a host certificate. None of this comes from the CSR. */
export interface HostGrant {
  /** 1 to 32 DNS names and IP addresses, without ports and wildcards. */
  readonly hosts: readonly string[]
  /** The lifetime from now in milliseconds. Keep it short, because the certificate cannot be revoked. */
  readonly lifetimeMs: number
}

export function readHostArguments(
  grant: HostGrant,
  options: Omit<IssueOptions, 'now'> & { readonly now: Now },
): IssueOptions & { readonly names: readonly HostName[]; readonly lifetimeMs: number } {
  checkHasPorts(options, 'now', 'random', 'digest')
  const { random, verifier, digest } = options
  const now = readNow(options)
  checkEpochMs('now', now)
  checkObject('grant', grant)
  const { lifetimeMs } = grant
  checkNumberType('lifetimeMs', lifetimeMs)
  if (!(lifetimeMs >= 1000)) throw new RangeError('lifetimeMs must be at least 1000; give the lifetime in milliseconds')
  return { names: parseHosts(grant.hosts), lifetimeMs, now, random, verifier, digest }
}
