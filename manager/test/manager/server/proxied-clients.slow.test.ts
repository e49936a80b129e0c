import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { join } from 'node:path'
import { vaultSource } from 'leastwise/sources'
import { beforeEach, describe, expect, it } from 'vitest'
import {
  ca,
  sayHello,
  serve,
  serveAndCheckHeaders,
  serveBehindProxy,
} from '../../../../test/blocks/mtls/http/proxied-servers.ts'
import { setProxyVariables, startForwardProxy } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createJwtKeyResolver } from '../../../packages/manager/src/nodes/join-rules/issuer-keys.ts'
import { forwardProxyFor } from '../../../packages/swarm/src/node/tunnel/proxy-agent.ts'
import { textFrom } from '../../ports/secret-source.ts'

const { signal } = new AbortController()

beforeEach(() => {
  setProxyVariables()
})

describe('a server that only the forward proxy reaches', () => {
  it('serves a secret as a Vault', async () => {
    const { origin } = await serveAndCheckHeaders((_, response) =>
      response.end('{"data":{"data":{"password":"heron"}}}'),
    )
    expect(await textFrom(vaultSource({ address: origin, serverRoots: ca, token: 't' }), 'db#password')).toBe('heron')
  })

  it('serves the keys of a join rule', async () => {
    const keys = [generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })]
    const { origin } = await serveAndCheckHeaders(({ headers }, response) => {
      const issuer = `https://${headers.host}`
      response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys }))
    })
    const caFile = join(tempDir(), 'ca.pem')
    writeFileSync(caFile, ca, { mode: 0o600 })
    const rule = { name: 'ci', issuer: origin, claims: {}, maxNodes: 1, createdAt: 0, caFile }
    const key = await createJwtKeyResolver(rule, Date.now)({ alg: 'ES256' }, { payload: '', signature: '' })
    expect(key).toMatchObject({ type: 'public' })
  })

  it('gets no secret over plain HTTP', async () => {
    const { origin, connects } = await serveBehindProxy(sayHello, null)
    await expect(textFrom(vaultSource({ address: origin }), 'db#password')).rejects.toThrowCode('SOURCE_FAILED')
    expect(connects).toEqual([])
  })
})

describe('the agent of forwardProxyFor', () => {
  async function statusThrough(proxyStatus: number): Promise<number | undefined> {
    const [{ origin }, proxy] = [await serve(sayHello), await startForwardProxy(proxyStatus)]
    setProxyVariables({ HTTPS_PROXY: proxy.host })
    const { agent } = (await forwardProxyFor(origin, signal))!
    const [response] = (await once(get(origin, { agent, ca }), 'response')) as [IncomingMessage]
    return response.resume().statusCode
  }

  it('gives the response of the server if the proxy opens the connection', async () => {
    expect(await statusThrough(200)).toBe(200)
  })

  it('fails the request with the status of a proxy that refuses', async () => {
    await expect(statusThrough(407)).rejects.toMatchObject({ code: 'PROXY_STATUS_407', status: 407 })
  })
})
