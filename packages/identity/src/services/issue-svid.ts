import { checkEpochMs, type Rules, readOptions, STRING } from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import type { Csr } from '../certificate/csr.ts'
import { CLIENT_AUTH, SERVER_AUTH } from '../certificate/extensions.ts'
import { URI } from '../certificate/names/alt-names.ts'
import { COMMON_NAME, nameOf } from '../certificate/names/name.ts'
import { type SpiffeId, spiffePathOf } from '../certificate/names/spiffe-id.ts'
import { MILLISECONDS, SPIFFE_ID } from '../certificate/option-rules.ts'
import { encodeText } from '../der/writer.ts'
import type { Authority } from '../issuing/authority.ts'
import { type IssueOptions, readIssueOptions } from '../issuing/issue-node.ts'
import { periodAround } from '../issuing/lifetime.ts'
import { signLeaf } from '../issuing/sign-leaf.ts'

/** The content of a workload's certificate. No part of it comes from the request. */
export interface SvidGrant {
  /** The workload's SPIFFE ID. It must have a path. */
  readonly spiffeId: SpiffeId
  /** 1 to 64 letters, digits, dots and hyphens. PostgreSQL and Vault refuse a certificate without a common name. */
  readonly commonName: string
  /** The lifetime from now in milliseconds, at least one second. */
  readonly lifetimeMs: number
}

const SVID_GRANT: Rules<SvidGrant> = { spiffeId: SPIFFE_ID, commonName: STRING, lifetimeMs: MILLISECONDS }

const COMMON_NAME_PATTERN = /^[A-Za-z0-9.-]{1,64}$/u

/**
 * Issues an X509-SVID for a workload that is not a node. The request supplies only the public key. Use a separate
 * authority for workloads, because a server that trusts the cluster's root would also accept every node.
 *
 * @throws {@link IdentityError} `CSR_SIGNATURE_INVALID`, `LIFETIME_EXCEEDS_ISSUER`
 * @throws RangeError if a field of the grant is invalid.
 * @see X509-SVID sections 2 to 4
 */
export async function issueSvid(
  authority: Authority,
  csr: Csr,
  grant: SvidGrant,
  options: IssueOptions,
): Promise<Certificate> {
  const { spiffeId, commonName, lifetimeMs } = readOptions('issueSvid: grant', grant, SVID_GRANT)
  const ports = readIssueOptions('issueSvid', options)
  checkEpochMs('now', ports.now)
  if (!COMMON_NAME_PATTERN.test(commonName))
    throw new RangeError(
      'an SVID needs a common name of 1 to 64 characters, and only letters, digits, dots and hyphens',
    )
  if (spiffePathOf(spiffeId) === '')
    throw new RangeError('an SVID needs an id with a path, as in spiffe://shop.example/web')
  if (!(lifetimeMs >= 1000)) throw new RangeError('an SVID needs a lifetime of at least one second, in milliseconds')
  const subject = nameOf({ type: COMMON_NAME, value: commonName }).der
  const validity = periodAround(ports.now, lifetimeMs)
  const profile = { subject, altNames: [encodeText(URI, spiffeId)], purposes: [SERVER_AUTH, CLIENT_AUTH], validity }
  return await signLeaf(authority, csr, profile, ports)
}
