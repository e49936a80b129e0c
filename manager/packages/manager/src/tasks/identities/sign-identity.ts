import { createPrivateKey, type KeyObject, randomUUID, sign } from 'node:crypto'
import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { type Authority, openAuthority } from '@leastwise/identity/issuing/authority.ts'
import { openSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'
import { issueSvid } from '@leastwise/identity/services/issue-svid.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { TaskKeySet } from '../../state/parts/identity/task-keys.ts'
import { requireJwtIssuer, type TaskIdentityNames } from './task-names.ts'

/** A JWT or a certificate that a node may have. All fields come from the manager's records. */
export interface AllowedIdentity {
  readonly nodeId: string
  readonly taskId?: string
  readonly names: TaskIdentityNames
  /** Null for a certificate. Spaces separate several audiences. */
  readonly audience: string | null
  readonly lifetimeMs: number
}

export type SigningParts = Pick<ManagerComponents, 'announce' | 'now' | 'store'>

/** Parsed keys are cached, because parsing a key takes longer than signing. */
const jwtKeyCache = new WeakMap<TaskKeySet, KeyObject>()
const authorityCache = new WeakMap<TaskKeySet, Promise<Authority>>()

const encodeJsonAsBase64Url = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')

function signJwt(keys: TaskKeySet, claims: object): string {
  const key =
    jwtKeyCache.get(keys) ??
    keys.jwtKey.expose(({ buffer, byteOffset, length }) =>
      createPrivateKey({ key: Buffer.from(buffer, byteOffset, length), format: 'der', type: 'pkcs8' }),
    )
  jwtKeyCache.set(keys, key)
  // The SPIFFE JWT-SVID standard allows only the header fields `alg`, `kid` and `typ`.
  const signed = `${encodeJsonAsBase64Url({ alg: 'RS256', kid: keys.id, typ: 'JWT' })}.${encodeJsonAsBase64Url(claims)}`
  return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`
}

async function openTaskCertificateAuthority(keys: TaskKeySet): Promise<Authority> {
  const authority =
    authorityCache.get(keys) ??
    openAuthority(
      { certificate: parseCertificate(keys.caCertificate), signer: keys.caKey.expose(openSigner) },
      { verifier: systemVerifier },
    )
  authorityCache.set(keys, authority)
  return await authority
}

/** Returns a JWT, or a certificate in PEM for the key of `csr`. Emits the event `identity-issued`. */
export async function signIdentity(
  { announce, now, store }: SigningParts,
  keys: TaskKeySet,
  { nodeId, taskId, names, audience, lifetimeMs }: AllowedIdentity,
  csr: Uint8Array,
): Promise<string> {
  const { spiffeId, commonName, zone, service } = names
  const issued = { event: 'identity-issued', nodeId, spiffeId, ...(taskId === undefined ? {} : { taskId }) } as const
  if (audience === null) {
    const options = { now: now(), random: systemRandom, verifier: systemVerifier, digest: systemDigest }
    const authority = await openTaskCertificateAuthority(keys)
    const grant = { spiffeId, commonName, lifetimeMs }
    const { pem, serial, notAfter } = await issueSvid(authority, parseCsr(csr), grant, options)
    announce({ ...issued, serial, notAfter })
    return pem
  }
  const [iss, iat, jti] = [requireJwtIssuer(store.state()), Math.floor(now() / 1000), randomUUID()]
  const exp = iat + Math.floor(lifetimeMs / 1000)
  const jwt = signJwt(keys, {
    iss,
    sub: spiffeId,
    aud: audience.includes(' ') ? audience.split(' ') : audience,
    iat,
    exp,
    jti,
    zone,
    service,
    task: taskId,
    node: nodeId,
  })
  announce({ ...issued, jti, audience, notAfter: exp * 1000 })
  return jwt
}
