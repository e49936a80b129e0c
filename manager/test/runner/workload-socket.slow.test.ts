import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { connect } from 'node:net'
import { fromBinary, toJson } from '@bufbuild/protobuf'
import { StructSchema } from '@bufbuild/protobuf/wkt'
import { status } from '@grpc/grpc-js'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { openWorkloadSocket } from '../../packages/runner/src/identity/workload-socket.ts'
import { connectWorkload, fieldOf } from '../cluster/support/workload-client.ts'

const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 1024 })
const CLAIMS = { sub: 'spiffe://prod.example/service/shop', aud: 'vault', exp: 1001 }
const INVALID = { code: status.INVALID_ARGUMENT }

function signJwt(claims: object = {}, header: object = {}): string {
  const signed = [
    { alg: 'RS256', kid: 'one', ...header },
    { ...CLAIMS, ...claims },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  return `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`
}

function serve() {
  const [directory, listeners] = [tempDir(), new Set<() => void>()]
  const { n = '', e = '' } = publicKey.export({ format: 'jwk' })
  const close = openWorkloadSocket(
    directory,
    { uid: null, gid: null, mode: 0o400 },
    {
      certificate: () => {
        throw new Error('a private text')
      },
      jwt: (aud) => signJwt(aud === 'expired' ? { aud, exp: 1000 } : { aud }),
      bundle: () => ({ trustDomain: 'prod.example', ca: '', jwks: { keys: [{ kty: 'RSA', kid: 'one', n, e }] } }),
      onChange: (listener) => {
        listeners.add(listener)
        return { [Symbol.dispose]: () => void listeners.delete(listener) }
      },
      now: () => 1_000_000,
    },
  )
  onTestFinished(close)
  const path = `${directory}/..spiffe.sock`
  return { ...connectWorkload(`unix://${path}`), path, listeners, close }
}

describe('the socket of the Workload API', requires('POSIX'), () => {
  it('returns the claims of a valid JWT', async () => {
    expect(
      toJson(StructSchema, fromBinary(StructSchema, fieldOf(await serve().validate('vault', signJwt()), 2))),
    ).toEqual(CLAIMS)
  })

  it.each([
    ['another audience', signJwt({ aud: 'vault2' })],
    ['a past end', signJwt({ exp: 1000 })],
    ['no end', signJwt({ exp: undefined })],
    ['a later start', signJwt({ nbf: 1001 })],
    ['another trust domain', signJwt({ sub: 'spiffe://prod.example.org/service/shop' })],
    ['an unknown key', signJwt({}, { kid: 'two' })],
    ['another algorithm', signJwt({}, { alg: 'none' })],
    ['the signature of other claims', signJwt({ exp: 2000 }).replace(/[^.]+$/, signJwt().split('.')[2]!)],
    ['no JSON', 'a.b.c'],
    ['no text', ''],
  ])('refuses a JWT with %s', async (_, jwt) => {
    await expect(serve().validate('vault', jwt)).rejects.toMatchObject(INVALID)
  })

  it('gives each wrong request a status, and goes on', async () => {
    const { call, open, jwt, path } = serve()
    await expect(connectWorkload(`unix://${path}`, {}).jwt('vault')).rejects.toMatchObject(INVALID)
    await expect(call('FetchJWTSVID')).rejects.toMatchObject(INVALID)
    await expect(call('FetchJWTSVID', [1, 'a'], [1, 'b'])).rejects.toMatchObject(INVALID)
    await expect(open('FetchJWTSVID', Buffer.of(10, 9, 1))()).rejects.toMatchObject(INVALID)
    await expect(call('FetchJWTSVID', [1, 'a'], [2, 'spiffe://a/b'])).rejects.toMatchObject({
      code: status.PERMISSION_DENIED,
    })
    await expect(call('Other')).rejects.toMatchObject({ code: status.UNIMPLEMENTED })
    await expect(jwt('x'.repeat(200_000))).rejects.toMatchObject(INVALID)
    await expect(jwt('expired')).rejects.toMatchObject({ code: status.UNAVAILABLE })
    await expect(call('FetchX509SVID')).rejects.toMatchObject({ code: status.UNAVAILABLE, details: 'INTERNAL' })
    await once(connect(path).end('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n').resume(), 'close')
    expect(new Set(await Promise.all(Array.from({ length: 320 }, async () => await jwt('vault'))))).toEqual(
      new Set([signJwt()]),
    )
  })

  it('is private, limits its connections, and ends its streams when it closes', async () => {
    const { call, path, listeners, close } = serve()
    await call('FetchJWTBundles')
    expect([statSync(path).mode & 0o777, listeners.size]).toEqual([0o600, 1])
    for (let count = 1; count < 128; count += 1) await once(connect(path), 'data')
    await once(connect(path).resume(), 'close')
    close()
    await until('the end of the stream', () => listeners.size === 0)
  })
})
