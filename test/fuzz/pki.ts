// Keys and certificates that are the same in each run.
import { createPrivateKey, hash, type KeyObject } from 'node:crypto'
import { type Certificate, parseCertificate } from '../../packages/identity/src/certificate/certificate.ts'
import { openSigner } from '../../packages/identity/src/node/signer.ts'
import type { Signer } from '../../packages/identity/src/ports.ts'
import { CA, CN, type ForgedExtension, forge, forgeName, LEAF, O, OU } from '../packages/identity/support/forge.ts'
import { testClusterId, testNodeId } from '../support/test-authority.ts'

export const NOW = Date.UTC(2026, 11, 1)
export const CLUSTER_ID = testClusterId(1)

const ED25519_PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex')
const P256_PKCS8 = Buffer.from('3041020100301306072a8648ce3d020106082a8648ce3d030107042730250201010420', 'hex')

/** Signatures of Ed25519 have no random part. */
export const fixedSigner = (number: number): Signer =>
  openSigner(Buffer.concat([ED25519_PKCS8, Buffer.alloc(32, number)]))

const SCALAR = Buffer.alloc(32, 7)
export const P256_PRIVATE_KEY = Buffer.concat([P256_PKCS8, SCALAR])
export const P256_KEY: KeyObject = createPrivateKey({ key: P256_PRIVATE_KEY, format: 'der', type: 'pkcs8' })

/** The order of P-256, and the x coordinate of its base point. */
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n
const BASE_X = 0x6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296n

/** Signs with {@link P256_KEY} and the nonce 1, because Node draws a random one. Returns both halves of the signature. */
export function signP256(data: Uint8Array): Buffer {
  const s = (BigInt(`0x${hash('sha256', data)}`) + BASE_X * BigInt(`0x${SCALAR.toString('hex')}`)) % ORDER
  return Buffer.from([BASE_X, s].map((half) => half.toString(16).padStart(64, '0')).join(''), 'hex')
}

export interface Holder {
  readonly certificate: Certificate
  readonly signer: Signer
}

/** Without an issuer, the certificate is self-signed. */
export async function certify(
  subject: Uint8Array,
  signer: Signer,
  extensions: readonly ForgedExtension[],
  issuer?: Holder,
): Promise<Holder> {
  const validity = { notBefore: NOW - 86_400_000, notAfter: NOW + 86_400_000 }
  const by = { issuer: issuer?.certificate.subject.der ?? subject, signer: issuer?.signer ?? signer }
  const der = await forge({ subject, publicKey: signer.publicKey, extensions, ...validity, ...by })
  return { certificate: parseCertificate(der), signer }
}

export const ROOT = await certify(forgeName([CN, 'swarm-ca']), fixedSigner(1), CA)

export const certifyManager = async (signer: Signer): Promise<Holder> =>
  await certify(forgeName([O, CLUSTER_ID], [OU, 'swarm-manager'], [CN, testNodeId(1)]), signer, LEAF, ROOT)
