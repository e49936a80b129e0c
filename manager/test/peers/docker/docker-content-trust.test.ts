import { spawnSync } from 'node:child_process'
import { createPublicKey } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { createServer, type Server } from 'node:tls'
import { createNodeKey } from 'leastwise/identity/node'
import { createTrust } from 'leastwise/trust'
import { httpSource, signTags, systemTrust } from 'leastwise/trust/node'
import { expect, it, onTestFinished } from 'vitest'
import { makeCa, makeServerCertificate } from '../../../../test/peers/support/cfssl.ts'
import { type LoopbackServer, startNotaryServer, startRegistry } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { startDockerd } from '../support/dockerd.ts'

/** Docker asks a trust server over TLS alone. */
async function withTls({ port }: LoopbackServer, directory: string): Promise<Server> {
  const { certificate, key } = makeServerCertificate(directory, makeCa(directory, 'ca', { algo: 'ecdsa', size: 256 }))
  const front = createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, (near) => {
    const far = connect(port, '127.0.0.1')
    near.pipe(far).pipe(near)
    near.on('error', () => far.destroy())
    far.on('error', () => near.destroy())
  })
  await once(front.listen(0, '127.0.0.1'), 'listening')
  return front
}

const NEEDS = needs(
  ...(['root', 'dockerd', 'docker', 'ip', 'nsenter', 'setpriv'] as const),
  ...(['notary-server', 'docker-registry', 'cfssl'] as const),
)

describePeer('a stock Docker engine with content trust', NEEDS, () => {
  it('pulls the tag that we signed, and no other', async () => {
    using directory = stateDirectory()
    using segment = createSegment(['engine'])
    await using server = await startNotaryServer(directory.path)
    await using registry = await startRegistry(directory.path, segment.at('engine'))
    await using engine = await startDockerd(segment.at('engine'))
    const front = await withTls(server, directory.path)
    onTestFinished(() => {
      front.close()
    })
    const host = `127.0.0.1:${(front.address() as AddressInfo).port}`
    const config = join(directory.path, 'docker')
    mkdirSync(join(config, 'tls', host), { recursive: true })
    copyFileSync(join(directory.path, 'ca.pem'), join(config, 'tls', host, 'ca.crt'))
    const trusting = {
      DOCKER_CONFIG: config,
      DOCKER_CONTENT_TRUST: '1',
      DOCKER_CONTENT_TRUST_SERVER: `https://${host}`,
    }

    const name = `127.0.0.1:${registry.port}/app`
    writeFileSync(join(directory.path, 'hello'), 'hello')
    spawnSync('tar', ['-cf', 'files.tar', 'hello'], { cwd: directory.path })
    for (const tag of ['1', '2'])
      expect(await engine.docker(['import', join(directory.path, 'files.tar'), `${name}:${tag}`])).toMatchObject({
        code: 0,
      })
    const pushed = (await engine.docker(['push', '--all-tags', name])).stdout
    const [, sha256 = '', length] = /1: digest: sha256:(\S+) size: (\d+)/.exec(pushed) ?? []

    const signer = createNodeKey()
    const publicKey = createPublicKey({ key: Buffer.from(signer.publicKey), format: 'der', type: 'spki' })
    const file = join(directory.path, 'signer.pem')
    writeFileSync(file, publicKey.export({ format: 'pem', type: 'spki' }))
    const env = {
      ...trusting,
      DOCKER_CONTENT_TRUST_ROOT_PASSPHRASE: 'a long passphrase',
      DOCKER_CONTENT_TRUST_REPOSITORY_PASSPHRASE: 'a long passphrase',
    }
    expect(await engine.docker(['trust', 'signer', 'add', '--key', file, 'ci', name], { env })).toMatchObject({
      code: 0,
    })

    const url = `http://127.0.0.1:${server.port}/v2/${name}/_trust/tuf/`
    const source = httpSource(url)
    const parts = systemTrust({ file: join(directory.path, 'seen'), source, dialect: 'notary' })
    const trust = await createTrust((await source.fetch('root.json', 100_000))!, parts)
    const image = { sha256, length: Number(length) }
    expect(await signTags({ '1': image }, { trust, signer, url })).toEqual(['targets/ci', 'targets/releases'])

    const pull = async (tag: string) => await engine.docker(['pull', `${name}:${tag}`], { env: trusting })
    expect(await pull('2')).toMatchObject({ code: 1, stderr: 'No valid trust data for 2' })
    expect((await pull('1')).stdout).toContain(`Digest: sha256:${sha256}`)
  })
})
