import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { createServer, type ServerOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { TLSSocket } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openImageKey } from '../../../blocks/trust/src/node/images/image-key.ts'
import { resolveImage } from '../../../blocks/trust/src/node/images/index.ts'
import { serverCertificate } from '../../support/external-ca-support.ts'
import { manifestOf, sha256Of } from '../../support/image-registry.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { testCluster } from '../../support/test-authority.ts'

const MANIFEST = manifestOf(1)
const cluster = await testCluster({ now: Date.now() })
const identity = await serverCertificate(cluster)
const ca = cluster.root.pem

/** Starts a server whose certificate is from a private CA, and returns its host. */
async function serve(answer: RequestListener, options: ServerOptions = {}): Promise<string> {
  const server = createServer({ ...identity, ...options }, answer)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

function writeCertificates(host: string, files: Readonly<Record<string, string>>): void {
  const directory = tempDir()
  vi.stubEnv('DOCKER_CONFIG', directory)
  onTestFinished(() => {
    vi.unstubAllEnvs()
  })
  mkdirSync(join(directory, 'certs.d', host), { recursive: true })
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, 'certs.d', host, name), content)
}

describe("Docker's certs.d", () => {
  it(
    'a CA counts for its own registry only, and an error names the file that is missing',
    requires('POSIX'),
    async () => {
      const [host, other] = [await serve((_, to) => to.end(MANIFEST)), await serve((_, to) => to.end(MANIFEST))]
      writeCertificates(host, { 'company.crt': ca, 'empty.crt': '', 'keyless.cert': ca })
      expect(await resolveImage(`${host}/app:1`)).toMatchObject({ sha256: sha256Of(MANIFEST) })
      await expect(resolveImage(`${other}/app:1`)).rejects.toThrow(`/etc/docker/certs.d/${other}/ca.crt`)
    },
  )

  it('a request is sent again if the registry has closed the idle connection', async () => {
    const used = new WeakSet()
    const host = await serve(({ socket }, to) => {
      if (used.has(socket)) socket.destroy()
      else to.end(MANIFEST)
      used.add(socket)
    })
    writeCertificates(host, { 'ca.crt': ca })
    for (let call = 0; call < 3; call += 1)
      expect(await resolveImage(`${host}/app:1`)).toMatchObject({ sha256: sha256Of(MANIFEST) })
  })

  it('a registry gets the client certificate', async () => {
    const client = await serverCertificate(cluster)
    const host = await serve(
      ({ socket }, to) =>
        to
          .writeHead(socket instanceof TLSSocket && socket.getPeerX509Certificate() !== undefined ? 200 : 403)
          .end(MANIFEST),
      { requestCert: true, rejectUnauthorized: false },
    )
    writeCertificates(host, { 'ca.crt': ca })
    await expect(resolveImage(`${host}/app:1`)).rejects.toThrow('status 403')
    writeCertificates(host, { 'ca.crt': ca, 'client.cert': client.cert, 'client.key': client.key })
    expect(await resolveImage(`${host}/app:1`)).toMatchObject({ sha256: sha256Of(MANIFEST) })
  })
})

describe("the tokens in Docker's logins", () => {
  /** Starts a registry that takes the token `access`, and redirects to a store. Its token service takes `refresh`. */
  async function startRegistry() {
    const seenByStore: unknown[] = []
    const store = await serve(({ headers }, to) => {
      seenByStore.push(headers.authorization)
      to.end(MANIFEST)
    })
    const host: string = await serve((request, to) => {
      void text(request).then((body) => {
        const form = new URLSearchParams(body)
        const isGranted = form.get('refresh_token') === 'refresh' && form.get('scope') === 'repository:app:pull'
        const challenge = `Bearer realm="https://${host}/token",service="shop",scope="repository:app:pull"`
        if (isGranted) to.end('{"access_token":"access"}')
        else if (request.headers.authorization === 'Bearer access')
          to.writeHead(307, { location: `https://${store}/` }).end()
        else to.writeHead(401, { 'www-authenticate': challenge }).end()
      })
    })
    writeCertificates(host, { 'ca.crt': ca })
    const resolve = async (token: object) =>
      await resolveImage(`${host}/app:1`, { credentials: { host, username: '', password: '', ...token } })
    return { resolve, seenByStore }
  }

  it.each([{ identityToken: 'refresh' }, { registryToken: 'access' }])(
    '%j logs in, and a redirect to another server carries no token',
    async (token) => {
      const { resolve, seenByStore } = await startRegistry()
      await expect(resolve({ identityToken: 'wrong' })).rejects.toThrow('status 401')
      expect(await resolve(token)).toMatchObject({ sha256: sha256Of(MANIFEST) })
      expect(seenByStore).toEqual([undefined])
    },
  )
})

it.each(['\n', '\r\n'])('a key of docker trust with its headers and the line end %j is the same key', (end) => {
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const bare = publicKey.export({ type: 'spki', format: 'pem' })
  const pem = `\uFEFF${bare.replace('-----\n', '-----\ngun: registry.example/app\nrole: builder\n\n').replaceAll('\n', end)}`
  const opened = openImageKey(pem, 0)
  expect([opened?.pem, opened?.key.equals(publicKey)]).toEqual([pem, true])
})
