import { spawnSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { admit, createTrust, type Repository } from 'leastwise/trust'
import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
import { imageSignatures } from 'leastwise/trust/node/images'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { type LoopbackServer, pushImage, startRegistry } from '../support/image-servers.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { stateDirectory } from '../support/state-directory.ts'

const FORMATS = [
  ['as a bundle', ['--signing-config=no-services.json']],
  ['as a text', ['--new-bundle-format=false', '--use-signing-config=false', '--tlog-upload=false']],
] as const

describePeer('cosign', needs('cosign', 'docker-registry', 'setpriv'), () => {
  const directory = stateDirectory()
  let registry: LoopbackServer

  const cosign = (...args: readonly string[]): void => {
    // cosign asks Sigstore for its roots, and goes on without them. The proxy keeps that request on this machine.
    const proxy = `http://127.0.0.1:${registry.port}`
    const env = { HOME: directory.path, COSIGN_PASSWORD: 'a long passphrase', HTTPS_PROXY: proxy }
    const done = spawnSync(program('cosign'), args, { cwd: directory.path, env, encoding: 'utf8', timeout: 60_000 })
    if (done.status !== 0) throw new Error(`cosign ${args[0]}: ${done.stderr}`)
  }
  const sign = (image: string, ...more: readonly string[]): void => {
    cosign('sign', '--yes', '--key=cosign.key', '--allow-http-registry', ...more, image)
  }

  beforeAll(async () => {
    registry = await startRegistry(directory.path)
    cosign('generate-key-pair')
    // Without it cosign asks the public servers of Sigstore.
    cosign('signing-config', 'create', '--out=no-services.json')
  })
  afterAll(async () => {
    await registry[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  async function repository(file = 'cosign.pub'): Promise<Repository> {
    const published = tempDir()
    const publisher = await createPublisher({ directory: published, wrapper: clearWrapper })
    const key = readFileSync(join(directory.path, file), 'utf8')
    await publisher.setPolicy({ rules: [{ signers: [key], may: { secrets: ['db-*'] } }] })
    const source = directorySource(join(published, 'public'))
    const root = readFileSync(join(published, 'public/root.json'))
    return await (await createTrust(root, systemTrust({ file: join(tempDir(), 'seen'), source }))).refresh()
  }

  it.each(FORMATS)('signs %s, and only what it has signed runs', async (kind, options) => {
    const trusted = await repository()
    const ask = async (image: string) => {
      const signatures = await imageSignatures(trusted, image)
      return admit(trusted, { image, command: [], wants: {}, signatures }, { zone: null }, Date.now())
    }
    const tag = kind.replaceAll(' ', '-')
    const name = `127.0.0.1:${registry.port}/shop/app`
    const { sha256 } = await pushImage(registry, 'shop/app', tag, `first ${kind}`)
    expect(await ask(`${name}:${tag}`)).toMatchObject({ allowed: false })
    sign(`${name}@sha256:${sha256}`, ...options)
    expect(await ask(`${name}:${tag}`)).toMatchObject({ allowed: true, sha256 })
    await pushImage(registry, 'shop/app', tag, `second ${kind}`)
    expect(await ask(`${name}:${tag}`)).toMatchObject({ allowed: false })
    expect(await ask(`${name}@sha256:${sha256}`)).toMatchObject({ allowed: true })
  })

  it.each([
    ['p384', FORMATS, () => generateKeyPairSync('ec', { namedCurve: 'P-384' })],
    // cosign fails to write a bundle with this type of key.
    ['ed25519', FORMATS.slice(1), () => generateKeyPairSync('ed25519')],
  ])('signs with an imported key of the type %s', async (type, formats, generate) => {
    writeFileSync(join(directory.path, 'key.pem'), generate().privateKey.export({ format: 'pem', type: 'pkcs8' }))
    cosign('import-key-pair', '--key=key.pem', `--output-key-prefix=${type}`)
    const trusted = await repository(`${type}.pub`)
    for (const [tag, options] of formats) {
      const { sha256 } = await pushImage(registry, 'shop/keys', type, `${type} ${tag}`)
      const image = `127.0.0.1:${registry.port}/shop/keys@sha256:${sha256}`
      sign(image, ...options, `--key=${type}.key`)
      expect.soft((await imageSignatures(trusted, image))?.keys, tag).toHaveLength(1)
    }
  })

  it('attests a list of parts, which lets nothing run', async () => {
    const trusted = await repository()
    const { sha256 } = await pushImage(registry, 'shop/parts', 'one', 'parts')
    const image = `127.0.0.1:${registry.port}/shop/parts@sha256:${sha256}`
    const list = join(directory.path, 'registry.json')
    const options = ['--yes', '--key=cosign.key', '--allow-http-registry', '--signing-config=no-services.json']
    cosign('attest', ...options, `--predicate=${list}`, '--type=custom', image)
    const signatures = await imageSignatures(trusted, image)
    const verdict = admit(trusted, { image, command: [], wants: {}, signatures }, { zone: null }, Date.now())
    expect(verdict).toMatchObject({ allowed: false })
  })
})
