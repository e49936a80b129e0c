import {
  checkBytes,
  checkNotPolluted,
  encodeBase64,
  formatHex,
  optional,
  type Rules,
  readPureOptions,
  STRING,
} from '@leastwise/base'
import { type Certificate, toCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { type Csr, toCsr } from '@leastwise/identity/certificate/csr.ts'
import { BASIC_CONSTRAINTS } from '@leastwise/identity/certificate/extensions.ts'
import { COMMON_NAME, ORGANIZATION, ORGANIZATIONAL_UNIT } from '@leastwise/identity/certificate/names/name.ts'
import { roleName } from '@leastwise/identity/certificate/names/node-identity.ts'
import { MILLISECONDS } from '@leastwise/identity/certificate/option-rules.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { encodeSequence, encodeUnsigned, TRUE } from '@leastwise/identity/der/writer.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { askedValidity, checkGrant, type Grant } from '@leastwise/identity/issuing/grant.ts'
import { type OperatorGrant, operatorValidity } from '@leastwise/membership/operator/issue-operator.ts'
import { checkOperatorSubject, OPERATOR_UNIT } from '@leastwise/membership/operator/operator-identity.ts'
import { nodeNames } from './node-names.ts'

/** Options of a signing request to an external CA that speaks the cfssl protocol. */
export interface CfsslRequestOptions {
  /** The current time in epoch milliseconds. */
  readonly now: number
  /**
   * The name of a signing profile in the CA's configuration. The default is empty, which selects the CA's default
   * profile, as in Docker Swarm.
   */
  readonly profile?: string
  /** Selects the signing key, if the external CA has several. */
  readonly label?: string
}

const REQUEST_OPTIONS: Rules<CfsslRequestOptions> = {
  now: MILLISECONDS,
  profile: optional(STRING),
  label: optional(STRING),
}

const encoder = /* @__PURE__ */ new TextEncoder()

const encodeJson = (value: unknown): Uint8Array<ArrayBuffer> => encoder.encode(JSON.stringify(value))

// Some signers take the times from the request, but a standard cfssl takes them from its profile. The answer is checked
// in both cases.
const times = ({ notBefore, notAfter }: Validity): Readonly<Record<'NotBefore' | 'NotAfter', string>> => ({
  NotBefore: new Date(notBefore).toISOString().replace('.000', ''),
  NotAfter: new Date(notAfter).toISOString().replace('.000', ''),
})

/**
 * Encodes the JSON body that asks an external CA for a node's certificate, in the same form as Docker Swarm. The CSR
 * supplies only the public key. The subject and the alternative names come from the grant.
 *
 * @throws {@link IdentityError} `LIFETIME_TOO_SHORT` if the grant's lifetime is below the minimum.
 * @throws RangeError if a duration or a time is invalid.
 */
export function encodeCfsslRequest(csr: Csr, grant: Grant, options: CfsslRequestOptions): Uint8Array<ArrayBuffer> {
  checkNotPolluted('spiffeId')
  checkGrant(grant)
  const checked = readPureOptions('encodeCfsslRequest', options, REQUEST_OPTIONS)
  const hosts = [...nodeNames(grant), ...(grant.spiffeId === undefined ? [] : [grant.spiffeId])]
  const asked = { hosts, CN: grant.nodeId, O: grant.clusterId, OU: roleName(grant.role) }
  return encodeLeafRequest(csr, asked, askedValidity(grant, checked.now), checked)
}

/**
 * Encodes the JSON body that asks an external CA for an operator's certificate. It has no alternative names, and needs
 * a separate profile, because an operator is only a TLS client.
 *
 * @throws RangeError if the lifetime is not allowed for an operator.
 */
export function encodeOperatorRequest(
  csr: Csr,
  grant: OperatorGrant,
  options: CfsslRequestOptions,
): Uint8Array<ArrayBuffer> {
  checkOperatorSubject(grant)
  const asked = { hosts: [], CN: grant.operatorId, O: grant.clusterId, OU: OPERATOR_UNIT }
  return encodeLeafRequest(csr, asked, operatorValidity(grant, options.now), options)
}

interface AskedLeaf {
  readonly hosts: readonly string[]
  readonly CN: string
  readonly O: string
  readonly OU: string
}

const encodeLeafRequest = (
  csr: Csr,
  { hosts, CN, O, OU }: AskedLeaf,
  validity: Validity,
  { profile = '', label = '' }: CfsslRequestOptions,
): Uint8Array<ArrayBuffer> =>
  encodeJson({
    hosts,
    certificate_request: toCsr(csr).pem,
    subject: { CN, names: [{ O, OU }], SerialNumber: '' },
    profile,
    crl_override: '',
    label,
    ...times(validity),
  })

// The attributes that the subject of a cfssl request can have besides `CN`, with their JSON field names.
const FIELDS: ReadonlyMap<string, string> = new Map([
  ['2.5.4.6', 'C'],
  ['2.5.4.8', 'ST'],
  ['2.5.4.7', 'L'],
  [ORGANIZATION, 'O'],
  [ORGANIZATIONAL_UNIT, 'OU'],
])

/**
 * Encodes the JSON body that asks the external CA of the old root to cross-sign the new root. As in Docker Swarm, the
 * request uses the profile for CAs. It also includes the basic constraints of a CA, for signers that take them from the
 * request.
 *
 * @param csrPem - A CSR that is signed with the key of the new root.
 * @throws {@link IdentityError} `AUTHORITY_UNFIT` unless the root's subject has exactly one common name, and otherwise
 *   only the attributes C, ST, L, O and OU.
 */
export function encodeCrossSignRequest(
  root: Certificate,
  csrPem: string,
  options: Pick<CfsslRequestOptions, 'profile' | 'label'> = {},
): Uint8Array<ArrayBuffer> {
  const rules = { profile: optional(STRING), label: optional(STRING) }
  const { profile = 'CA', label = '' } = readPureOptions('encodeCrossSignRequest', options, rules)
  root = toCertificate(root)
  const common = root.subject.attributes.filter(({ type }) => type === COMMON_NAME)
  const others = root.subject.attributes.filter(({ type }) => type !== COMMON_NAME)
  if (common.length !== 1 || others.some(({ type }) => !FIELDS.has(type))) {
    throw new IdentityError(
      'AUTHORITY_UNFIT',
      'the external CA cannot cross-sign the subject of the new root; create a root whose subject has one CN, and otherwise only C, ST, L, O and OU',
    )
  }
  const pathLength = root.pathLength === null ? [] : [encodeUnsigned(Uint8Array.of(root.pathLength))]
  const constraints = formatHex(encodeSequence(TRUE, ...pathLength))
  return encodeJson({
    hosts: [],
    certificate_request: csrPem,
    subject: {
      CN: common[0]?.value,
      names: others.map(({ type, value }) => ({ [FIELDS.get(type) ?? '']: value })),
      SerialNumber: '',
    },
    profile,
    crl_override: '',
    label,
    extensions: [{ id: BASIC_CONSTRAINTS, critical: true, value: constraints }],
    ...times(root),
  })
}

/** Encodes the JSON body for cfssl's endpoint `authsign`, which consists of a request and its authentication token. */
export function encodeAuthenticatedRequest(request: Uint8Array, token: Uint8Array): Uint8Array<ArrayBuffer> {
  checkBytes('request', request)
  checkBytes('token', token)
  return encodeJson({ token: encodeBase64(token), request: encodeBase64(request) })
}
