// The rules for the leaf, which is the peer's own certificate at the start of a chain. They keep a CA's certificate,
// or one that was issued for another purpose or name, from passing as this peer.

import { equalBytes, formatHex } from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import { ANY_USE, EXT_KEY_USAGE, SUBJECT_ALT_NAME } from '../certificate/extensions.ts'
import { isWronglyCritical, type PathRules } from '../certificate/issuer-rules.ts'
import type { AltName } from '../certificate/names/alt-names.ts'
import { isWellFormed } from '../certificate/names/certified-names.ts'
import { COMMON_NAME } from '../certificate/names/name.ts'
import { IdentityError } from '../errors.ts'
import { CURVES } from '../key-types.ts'

export function checkLeaf(leaf: Certificate, rules: PathRules): void {
  const problem = profileProblem(leaf, rules)
  if (problem !== null) {
    throw new IdentityError(
      'PEER_PROFILE_INVALID',
      `peer certificate ${problem}; present a certificate that the cluster issued to a node`,
    )
  }
  // RFC 5280 section 4.2.1.6: the alternative names are critical if, and only if, the subject is empty.
  const { altNames } = leaf
  const hasEmptySubject = leaf.subject.attributes.length === 0
  const hasRightCriticalFlag = hasEmptySubject === leaf.critical.includes(SUBJECT_ALT_NAME)
  if (altNames.length > 0 && !(hasRightCriticalFlag && altNames.every(isWellFormed)))
    throw namesInvalid('has a subject alternative name that is malformed, or has a wrong critical flag')
}

function profileProblem(leaf: Certificate, { purposes = [], keyIdentifiers }: PathRules): string | null {
  if (leaf.isCa) return 'is a CA certificate'
  if (isOffCurve(leaf)) return 'has a key that is not a point of its curve'
  if (leaf.unknownCritical.length > 0 || leaf.nameConstraints !== null)
    return 'has a critical extension that is not understood'
  const { critical, keyUsage, extKeyUsage } = leaf
  if (isWronglyCritical(critical) || critical.includes(EXT_KEY_USAGE))
    return 'has a critical flag on an extension that must not be critical'
  if (keyUsage?.includes('digitalSignature') !== true || keyUsage.includes('keyCertSign'))
    return 'has other key usages than a node needs'
  if (
    extKeyUsage === null ||
    extKeyUsage.includes(ANY_USE) ||
    !purposes.every((purpose) => extKeyUsage.includes(purpose))
  )
    return 'lacks the extended key usage for TLS servers and clients'
  return keyIdentifiers !== 'optional' && leaf.authorityKeyId === null ? 'has no authority key identifier' : null
}

/** Each curve is y² = x³ - 3x + b over the integers modulo p (SEC 2 section 2). */
const EQUATIONS = {
  p256: {
    p: 2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    b: 0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
  },
  p384: {
    p: 2n ** 384n - 2n ** 128n - 2n ** 96n + 2n ** 32n - 1n,
    b: 0xb3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aefn,
  },
  p521: {
    p: 2n ** 521n - 1n,
    b: 0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n,
  },
}

/** OpenSSL cannot read an ECDSA key that is not a point on its curve. */
function isOffCurve({ keyType, publicKey }: Certificate): boolean {
  if (keyType === 'rsa' || keyType === 'ed25519') return false
  const { size } = CURVES[keyType]
  const { p, b } = EQUATIONS[keyType]
  const x = BigInt(`0x${formatHex(publicKey.subarray(-2 * size, -size))}`)
  const y = BigInt(`0x${formatHex(publicKey.subarray(-size))}`)
  return x >= p || y >= p || (y * y - (x * x - 3n) * x - b) % p !== 0n
}

/** The leaf must have all of `names`. If it has a common name, that must equal one of its alternative names. */
export function checkNames(leaf: Certificate, names: readonly AltName[]): void {
  const { altNames } = leaf
  if (!names.every((name) => altNames.some((leafName) => isSameName(leafName, name))))
    throw namesInvalid('does not match the expected host name or address')
  const commonNames = leaf.subject.attributes.filter(({ type }) => type === COMMON_NAME)
  if (!commonNames.every(({ value }) => altNames.some((leafName) => textOf(leafName) === value)))
    throw namesInvalid('has a common name that is not among its subject alternative names')
}

const namesInvalid = (problem: string): IdentityError =>
  new IdentityError(
    'PEER_NAMES_INVALID',
    `peer certificate ${problem}; present a certificate with the expected subject alternative names`,
  )

function isSameName(leafName: AltName, wantedName: AltName): boolean {
  if (leafName.kind === 'ip' && wantedName.kind === 'ip') return equalBytes(leafName.value, wantedName.value)
  if (leafName.kind === 'dns' && wantedName.kind === 'dns')
    return leafName.value.toLowerCase() === wantedName.value.toLowerCase()
  const text = textOf(leafName)
  return leafName.kind === wantedName.kind && text !== null && text === textOf(wantedName)
}

/** Returns the name as text. Returns `null` for names without a unique text form, such as IPv6 addresses. */
function textOf(name: AltName): string | null {
  if (name.kind === 'directory' || name.kind === 'other') return null
  if (name.kind !== 'ip') return name.value
  return name.value.length === 4 ? name.value.join('.') : null
}
