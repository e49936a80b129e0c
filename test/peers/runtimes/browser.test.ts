import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { createCsr, parseCsr, verifyCsr } from 'leastwise/identity'
import { createNodeKey, systemVerifier } from 'leastwise/identity/node'
import { nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'
import { combineShares, unlockKeyWrapper, verifyBackup } from 'leastwise/raftlog/parts'
import { assignmentsOf, completeSet, encodeAssignmentSet } from 'leastwise/secrets'
import { systemDigest } from 'leastwise/tokens/node'
import { parseJoinToken, trustDigestOf } from 'leastwise/tokens/parts'
import { type Browser, chromium, type Page } from 'playwright-core'
import { rolldown } from 'rolldown'
import { afterAll, beforeAll, expect, it } from 'vitest'
import {
  bytesOf,
  createSecret,
  driveCatalogue,
  grantTask,
  textOf,
} from '../../packages/secrets/catalogue/catalogue-driver.ts'
import { describePeer, needs, program } from '../support/needs.ts'

/** Bundles the built packages as a user's bundler would. A warning, such as one about a module of Node, is an error. */
async function bundleForBrowser(): Promise<string> {
  const onLog = (_level: string, { message }: { readonly message: string }): never => {
    throw new Error(message)
  }
  await using bundler = await rolldown({
    input: join(import.meta.dirname, '../support/in-browser.mjs'),
    platform: 'browser',
    tsconfig: false,
    onLog,
  })
  return (await bundler.generate({ format: 'es', codeSplitting: false })).output[0].code
}

describePeer('the pure entry points in Chromium', needs('chromium'), () => {
  const server = createServer((_request, response) => response.setHeader('content-type', 'text/html').end())
  let browser: Browser | undefined
  let page: Page
  const inPage = async <Result>(name: string, argument: unknown = null): Promise<Result> =>
    await page.evaluate<Result>(`inPage.${name}(${JSON.stringify(argument)})`)

  beforeAll(async () => {
    await once(server.listen(0, '127.0.0.1'), 'listening')
    // No host name resolves, so the browser reaches only the test's server.
    const args = ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1']
    browser = await chromium.launch({ executablePath: program('chromium'), args })
    page = await browser.newPage()
    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
    await page.addScriptTag({ type: 'module', content: await bundleForBrowser() })
    await page.waitForFunction('globalThis.inPage !== undefined')
  })

  afterAll(async () => {
    await browser?.close()
    server.close()
  })

  it.each(['p256', 'p384', 'ed25519'] as const)(
    'identity exchanges requests for %s keys with Node',
    async (keyType) => {
      const csr = parseCsr(await inPage<string>('createCsr', keyType))
      await verifyCsr(csr, systemVerifier)
      expect(csr.keyType).toBe(keyType)
      const key = createNodeKey(keyType)
      expect(await inPage('verifyCsr', (await createCsr(key)).pem)).toBe('accepted')
      const forged = await createCsr({ ...key, sign: createNodeKey(keyType).sign })
      expect(await inPage('verifyCsr', forged.pem)).toMatch(/^CSR_/)
    },
  )

  it.each([
    ['rsa', 'rsa-sha384', generateKeyPairSync('rsa', { modulusLength: 2048 })],
    ['p521', 'ecdsa-sha512', generateKeyPairSync('ec', { namedCurve: 'P-521' })],
  ] as const)('identity verifies the signature of a root with a %s key', async (keyType, algorithm, pair) => {
    const signature = [...sign(algorithm.slice(-6), Uint8Array.of(1), pair.privateKey)]
    const signed = {
      keyType,
      algorithm,
      signature,
      publicKey: [...pair.publicKey.export({ format: 'der', type: 'spki' })],
    }
    expect([
      await inPage('verify', { ...signed, data: [1] }),
      await inPage('verify', { ...signed, data: [2] }),
    ]).toEqual([true, false])
  })

  it('tokens makes a join token that Node reads', async () => {
    const { trustDigest } = parseJoinToken(await inPage<string>('createToken', 'a bundle'))
    expect(trustDigest).toEqual(trustDigestOf(bytesOf('a bundle'), systemDigest))
  })

  it('secrets reads the assignments that Node has encoded', async () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db', 'correct horse'))
    run(grantTask('t1', 'n1', 's1'))
    expect(await inPage('readSecret', textOf(encodeAssignmentSet(completeSet(assignmentsOf(state(), 'n1')))))).toBe(
      'correct horse',
    )
  })

  it('raftlog makes a backup that Node verifies, and refuses a changed one', async () => {
    const { bytes, shares } = await inPage<{ bytes: number[]; shares: string[] }>('createBackup', 'correct horse')
    const wrapper = unlockKeyWrapper(combineShares(shares), systemRandom)
    const { header } = await verifyBackup(Readable.from([Uint8Array.from(bytes)]), { wrapper, suite: nodeCipherSuite })
    expect(header.last).toEqual({ index: 1n, term: 1n })
    expect(await inPage('verifyBackup', { bytes, shares })).toBe('accepted')
    expect(await inPage('verifyBackup', { bytes: bytes.with(-120, bytes.at(-120)! ^ 1), shares })).toMatch(/^BACKUP_/)
  })

  it('the key wrapper, the clock and the random source work', async () => {
    expect(await inPage('wrapAndSleep')).toEqual([[1, 2], 'TimeoutError', true])
  })
})
