import { generateKeyPairSync } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { clearWrapper } from '../../../../../blocks/mtls/src/key-file/key-file.ts'
import { admit, createTrust, type MetadataSource } from '../../../../../blocks/trust/src/index.ts'
import {
  createPublisher,
  directorySource,
  httpSource,
  systemTrust,
} from '../../../../../blocks/trust/src/node/index.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { DAY, NOW } from '../../forge.ts'

const JOB = { command: ['/bin/job'] }

async function openRepository() {
  const [directory, time, warnings] = [tempDir(), { days: 0 }, [] as string[]]
  const now = (): number => NOW + time.days * DAY
  const onWarning = (message: string): void => {
    warnings.push(message)
  }
  const publisher = await createPublisher({ directory, wrapper: clearWrapper, now, onWarning })
  const { root } = await publisher.status()
  const open = join(directory, 'public')
  /** Returns what a new node verifies, which was given the SHA-256 of the first root. */
  const verified = async (source: MetadataSource = directorySource(open)) =>
    await (await createTrust(root, { ...systemTrust({ file: join(tempDir(), 'seen'), source }), now })).refresh()
  const runs = async (source?: MetadataSource): Promise<boolean> =>
    admit(await verified(source), { image: null, wants: {}, ...JOB }, { zone: null }, now()).allowed
  return { publisher, open, time, warnings, now, verified, runs }
}

describe('a publisher', () => {
  it('warns 30 days before a role ends, and again when it has ended', async () => {
    const { publisher, runs, time, warnings } = await openRepository()
    time.days = 335
    await publisher.sign({ job: JOB })
    expect(warnings).toEqual([])
    time.days = 336
    await publisher.renew()
    expect(warnings).toEqual(['the role root expires in 30 days; call publisher.renew(["root"])'])
    expect((await publisher.status()).warnings).toEqual(warnings)

    time.days = 366
    await publisher.renew()
    expect(warnings.at(-1)).toMatch(/^the role root has expired.*call publisher\.renew\(\["root"\]\)$/)
    time.days = 800
    await expect(publisher.renew()).rejects.toThrow(/call publisher\.renew\(\["root","targets"\]\)$/)
    await publisher.renew(['root', 'targets'])
    expect(await runs()).toBe(true)
    expect((await publisher.status()).warnings).toBeUndefined()
  })

  it('warns of an expired delegated role, an unknown signer, and work that the policy does not accept', async () => {
    const { publisher, time, warnings } = await openRepository()
    await publisher.delegate('build', ['*'])
    await publisher.sign({ job: JOB }, 'build')
    expect(warnings.splice(0)).toEqual([expect.stringMatching(/^nodes refuse job .*SIGNERS_MISSING/)])
    await publisher.setPolicy({ rules: [{ signers: ['build', 'bild'], atLeast: 1 }] })
    expect(warnings.splice(0)).toEqual([expect.stringContaining('the signer bild, which is not a role')])
    time.days = 366
    await publisher.renew(['root', 'targets'])
    expect(warnings[0]).toMatch(/^the role build has expired/)
  })

  it('names the work that a new key signs again', async () => {
    const { publisher, warnings } = await openRepository()
    await publisher.sign({ job: JOB })
    await publisher.rotate('timestamp')
    expect(warnings).toEqual([])
    await publisher.rotate('targets')
    expect(warnings).toEqual([expect.stringMatching(/signs again: job, policy;/)])
  })

  it('warns of an unusable key and a digest as a name, and refuses a password for Notary', async () => {
    const { publisher, warnings } = await openRepository()
    const key = await publisher.createKey()
    await publisher.setPolicy({ rules: [{ signers: [key.replace('MCow', 'AAAA')] }] })
    await publisher.setPolicy({ rules: [{ signers: [key], names: ['a.example/app@sha256:*', 'backup@*'] }] })
    expect(warnings).toEqual([expect.stringContaining('PEM cannot be read'), expect.stringContaining('app@sha256:*')])
    const rules = [{ signers: [key], notary: 'https://ci:word@notary.example' }]
    await expect(publisher.setPolicy({ rules })).rejects.toThrowCode('METADATA_MALFORMED')
  })

  it('refuses a private key in each place of a signer, and publishes nothing', async () => {
    const { publisher } = await openRepository()
    const formerPolicy = await publisher.policy()
    const publicPem = await publisher.createKey()
    const privatePem = generateKeyPairSync('ed25519').privateKey.export({ format: 'pem', type: 'pkcs8' })
    const signers = [
      privatePem,
      publicPem + privatePem,
      privatePem + publicPem,
      publicPem + privatePem + publicPem,
      privatePem.replaceAll('PRIVATE', 'ENCRYPTED SIGSTORE PRIVATE') + publicPem,
      privatePem.slice(privatePem.indexOf('\n')) + publicPem,
      privatePem.replaceAll(' ', '\n') + publicPem,
    ]
    for (const signer of signers) {
      const rules = [{ signers: ['targets'] }, { signers: [publicPem, signer] }]
      await expect(publisher.setPolicy({ rules })).rejects.toThrowCode('METADATA_MALFORMED')
    }
    expect(await publisher.policy()).toEqual(formerPolicy)
  })

  it('lets a rule with an at sign decide about a program, and about an image that is named by its digest', async () => {
    const { publisher, now, verified, runs } = await openRepository()
    const [strict, weak] = [await publisher.createKey(), await publisher.createKey()]
    await publisher.sign({ 'backup@daily': JOB })
    await publisher.setPolicy({
      rules: [
        { names: ['backup@*'], signers: ['targets'] },
        { names: ['a.example/pay@*'], signers: [strict] },
        { names: ['a.example/*'], signers: [weak] },
      ],
    })
    expect(await runs()).toBe(true)
    const [repository, sha256] = [await verified(), '1'.repeat(64)]
    const isAllowed = (key: string): boolean => {
      const task = {
        image: `a.example/pay@sha256:${sha256}`,
        command: [],
        wants: {},
        signatures: { sha256, keys: [key] },
      }
      return admit(repository, task, { zone: null }, now()).allowed
    }
    expect([strict, weak].map(isAllowed)).toEqual([true, false])
  })

  it('replaces an image that it has signed under another spelling', async () => {
    const { publisher, now, verified } = await openRepository()
    const image = (digit: string) => ({ image: { sha256: digit.repeat(64), length: 1 } })
    await publisher.sign({ 'app:1': image('1') })
    await publisher.sign({ 'docker.io/library/app:1': image('2') })
    const verdict = admit(await verified(), { image: 'app:1', command: [], wants: {} }, { zone: null }, now())
    expect(verdict).toMatchObject({ sha256: '2'.repeat(64) })
  })

  it('has roles whose files a web server finds, and refuses names that a file cannot have', async () => {
    const { publisher, open, runs, warnings } = await openRepository()
    const server = createServer(({ url = '' }, response) => {
      readFile(join(open, decodeURIComponent(url))).then(
        (bytes) => response.end(bytes),
        () => response.writeHead(404).end(),
      )
    })
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    onTestFinished(() => {
      server.closeAllConnections()
      server.close()
    })
    for (const role of ['ci@shop', 'team/bü 100%']) await publisher.delegate(role, ['b-*'])
    for (const role of ['.hidden', 'r'.repeat(228)]) await publisher.delegate(role, ['b-*'])
    if (process.platform === 'linux') await publisher.delegate('CI@shop', ['b-*'])
    expect(warnings[0]).toContain('begins with a dot')
    if (process.platform === 'linux') expect(warnings[1]).toContain('only in case')
    await expect(publisher.delegate('ü'.repeat(50), ['b-*'])).rejects.toThrowCode('NAME_INVALID')
    await publisher.sign({ job: JOB })
    expect(await runs(httpSource(`http://127.0.0.1:${(server.address() as AddressInfo).port}`))).toBe(true)
  })
})
