import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'

const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')

export interface JwtSigner {
  /** The public key as the text of a JWK Set. */
  readonly keys: string
  readonly sign: (claims: object, header?: object) => string
}

/** Signs JWTs with ES256, without the library that verifies them. */
export function createJwtSigner(kid: string = randomUUID()): JwtSigner {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return {
    keys: JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid, use: 'sig' }] }),
    sign: (claims, header = {}) => {
      const signed = `${encode({ alg: 'ES256', kid, ...header })}.${encode(claims)}`
      const signature = sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' })
      return `${signed}.${signature.toString('base64url')}`
    },
  }
}

/** The claims of a JWT of a CI job that lasts 10 minutes. */
export function jobClaims(iss: string, aud: string, now: number): Record<string, unknown> {
  const iat = Math.floor(now / 1000)
  return { iss, aud, iat, exp: iat + 600, jti: randomUUID(), sub: 'repo:ada/shop', repository_id: '4711' }
}

/** The claims that make a JWT the token of a pod. */
export const podClaims = (uid: string): object => ({
  sub: 'system:serviceaccount:jobs:runner',
  'kubernetes.io': { namespace: 'jobs', pod: { name: 'runner', uid } },
})
