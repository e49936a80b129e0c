import { verify } from 'node:crypto'
import type { JsonObject } from '@bufbuild/protobuf'
import { Code, ConnectError } from '@connectrpc/connect'
import type { WorkloadBundle } from './workload-source.ts'

const JWT_PATTERN = /^([\w-]+)\.([\w-]+)\.([\w-]+)$/

const invalidJwtError = (problem: string): Error => new ConnectError(`the JWT ${problem}`, Code.InvalidArgument)

const decodeObject = (part: string): JsonObject =>
  Object(JSON.parse(Buffer.from(part, 'base64url').toString())) as JsonObject

interface JwtSvid {
  readonly header: JsonObject
  readonly claims: JsonObject
  readonly spiffeId: string
  /** In epoch milliseconds; 0 without the claim `exp`. */
  readonly expiresAt: number
}

/** Decodes a JWT, and does not verify it. */
export function decodeJwtSvid(jwt: string): JwtSvid {
  const [, head = '', body = ''] = JWT_PATTERN.exec(jwt) ?? []
  try {
    const [header, claims] = [decodeObject(head), decodeObject(body)]
    const { sub, exp } = claims
    const spiffeId = typeof sub === 'string' ? sub : ''
    return { header, claims, spiffeId, expiresAt: typeof exp === 'number' ? exp * 1000 : 0 }
  } catch {
    throw invalidJwtError('is malformed')
  }
}

/** Verifies the signature, the subject, the audience and the times of a JWT-SVID. */
export function verifyJwtSvid(jwt: string, audience: string, bundle: WorkloadBundle, now: number): JwtSvid {
  const svid = decodeJwtSvid(jwt)
  const [{ alg, kid }, { aud, nbf = 0 }] = [svid.header, svid.claims]
  const key = bundle.jwks.keys.find((one) => one.kid === kid)
  const end = jwt.lastIndexOf('.')
  const [signed, signature] = [Buffer.from(jwt.slice(0, end)), Buffer.from(jwt.slice(end + 1), 'base64url')]
  if (alg !== 'RS256' || key === undefined || !verify('sha256', signed, { key, format: 'jwk' }, signature))
    throw invalidJwtError('is not signed by a key of this trust domain')
  if (!svid.spiffeId.startsWith(`spiffe://${bundle.trustDomain}/`)) throw invalidJwtError('names another trust domain')
  if (audience === '' || !(Array.isArray(aud) ? aud : [aud]).includes(audience))
    throw invalidJwtError('has another audience')
  if (svid.expiresAt <= now) throw invalidJwtError('has expired')
  if (typeof nbf !== 'number' || nbf * 1000 > now) throw invalidJwtError('is not valid yet')
  return svid
}
