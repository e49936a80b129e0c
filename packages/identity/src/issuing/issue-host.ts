import { checkEpochMs, checkNumberType, type Now, readNow } from '@leastwise/base'
import { parseIpAddress } from '../address/parse.ts'
import { type AltName, DNS_NAME, IP_ADDRESS } from '../certificate/alt-names.ts'
import type { Certificate } from '../certificate/certificate.ts'
import { isDnsName } from '../certificate/certified-names.ts'
import {
  BASIC_CONSTRAINTS,
  EXT_KEY_USAGE,
  KEY_USAGE,
  SERVER_AUTH,
  SUBJECT_ALT_NAME,
} from '../certificate/extensions.ts'
import { COMMON_NAME, encodeRootName } from '../certificate/name.ts'
import { BIT_STRING } from '../der/tags.ts'
import { encodeElement, encodeOid, encodeSequence } from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { X509Input } from '../pem-file.ts'
import { isNamePermitted } from '../verifying/name-constraints-match.ts'
import { type Authority, compiledOf } from './authority.ts'
import { type Csr, toCsr, verifyCsr } from './csr.ts'
import { type IssueOptions, withinIssuer } from './issue.ts'
import { encodeCritical, encodeExtension, encodeSubjectKeyId, SIGNING_ALONE } from './leaf-profile.ts'
import { KEY_ID_BYTES } from './leaf-template.ts'
import { periodAround } from './lifetime.ts'
import { drawSerial, signCertificate } from './new-certificate.ts'

const MAX_HOSTS = 32
/** Some clients take the common name for a host name. With its space, this one matches none. */
const SUBJECT = 'Leastwise host'
/** Docker and stock clients recognize a role or a node by its DNS name alone. Such a name ends in a role or an id. */
const NODE_NAME = /(?:^|\.)(?:swarm-(?:ca|manager|node|worker)|[0-9a-z]{25})$/iu

function parseHost(host: unknown): Exclude<AltName, { kind: 'directory' | 'other' }> {
  const text = typeof host === 'string' && !host.includes('%') ? host : ''
  const address = parseIpAddress(text)
  if (address !== null) {
    const bytes = address.version === 4 ? address.groups : address.groups.flatMap((group) => [group >> 8, group & 0xff])
    return { kind: 'ip', value: Uint8Array.from(bytes) }
  }
  if (!isDnsName(text))
    throw new TypeError(`hosts: ${JSON.stringify(host)} is no DNS name or IP address; give no port and no wildcard`)
  if (NODE_NAME.test(text)) throw new TypeError(`hosts: "${text}" could name a role or a node; choose another name`)
  return { kind: 'dns', value: text.toLowerCase() }
}

/**
 * Issues a TLS server certificate for DNS names and IP addresses, which curl and browsers accept. The CSR supplies only
 * the public key. The certificate names no node, and is not valid for a TLS client.
 *
 * @throws {@link IdentityError} `CSR_SIGNATURE_INVALID`, `LIFETIME_EXCEEDS_ISSUER`, `GRANT_OUTSIDE_ISSUER`.
 * @throws TypeError for a malformed name, a wildcard, and the name of a role or a node.
 *
 * @example
 * ```ts
 * import { X509Certificate } from 'node:crypto'
 * import { createCsr, issueHostCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
 * import { createNodeKey, systemPorts } from 'leastwise/identity/node'
 *
 * const signer = createNodeKey()
 * const ca = await openAuthority({ certificate: await selfSignedRoot(signer, systemPorts), signer }, systemPorts)
 *
 * const csr = await createCsr(createNodeKey())
 * const { pem } = await issueHostCertificate(ca, csr, { hosts: ['db.example'], lifetimeMs: 3_600_000 }, systemPorts)
 * assert.equal(new X509Certificate(pem).checkHost('db.example'), 'db.example')
 * ```
 */
export async function issueHostCertificate(
  authority: Authority,
  request: Csr | X509Input,
  { hosts, lifetimeMs }: { readonly hosts: readonly string[]; readonly lifetimeMs: number },
  options: Omit<IssueOptions, 'now'> & { readonly now: Now },
): Promise<Certificate> {
  const { issuer, authorityKeyId } = compiledOf(authority)
  const { random, verifier, digest } = options
  const now = readNow(options)
  checkEpochMs('now', now)
  checkNumberType('lifetimeMs', lifetimeMs)
  if (!(lifetimeMs >= 1000)) throw new RangeError('lifetimeMs must be at least one second')
  if (!Array.isArray(hosts) || hosts.length === 0 || hosts.length > MAX_HOSTS)
    throw new TypeError(`hosts must be an array of 1 to ${MAX_HOSTS} DNS names or IP addresses`)
  const names = Array.from(hosts, parseHost)
  const subject = { der: encodeRootName(undefined, SUBJECT), attributes: [{ type: COMMON_NAME, value: SUBJECT }] }
  const all: AltName[] = [...names, { kind: 'directory', value: subject }]
  for (const { nameConstraints } of [authority.certificate, ...authority.intermediates])
    if (nameConstraints !== null && !all.every((name) => isNamePermitted(name, nameConstraints)))
      throw new IdentityError(
        'GRANT_OUTSIDE_ISSUER',
        'the name constraints of the issuer forbid these hosts; ask another issuer',
      )
  const validity = withinIssuer(periodAround(now, lifetimeMs), authority, now)
  const csr = toCsr(request)
  await verifyCsr(csr, verifier)
  const encoded = names.map(({ kind, value }) =>
    kind === 'ip' ? encodeElement(IP_ADDRESS, value) : encodeElement(DNS_NAME, new TextEncoder().encode(value)),
  )
  const extensions = [
    encodeCritical(KEY_USAGE, encodeElement(BIT_STRING, SIGNING_ALONE)),
    encodeExtension(EXT_KEY_USAGE, encodeSequence(encodeOid(SERVER_AUTH))),
    encodeCritical(BASIC_CONSTRAINTS, encodeSequence()),
    encodeSubjectKeyId(digest.sha256(csr.keyBits).subarray(0, KEY_ID_BYTES)),
    authorityKeyId,
    encodeExtension(SUBJECT_ALT_NAME, encodeSequence(...encoded)),
  ]
  const parts = { ...validity, serial: drawSerial(random), issuer, subject: subject.der, publicKey: csr.publicKey }
  return await signCertificate({ ...parts, extensions }, authority.signer)
}
