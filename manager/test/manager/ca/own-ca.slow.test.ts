import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { openSigner, systemRandom, systemVerifier } from 'leastwise/identity/node'
import { type Certificate, crossSignRoot, parseCertificateChain, parseTrustBundle } from 'leastwise/identity/parts'
import { createRoot } from 'leastwise/identity/x509'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { readSuppliedCaFlags } from '../../../packages/cli/src/flags/ca/own-ca-flags.ts'
import type { ParsedArguments } from '../../../packages/cli/src/flags/command.ts'
import type { CaAnswer, CrlAnswer, RootAnswer } from '../../../packages/contract/src/answers/ca.ts'
import { createIdentityFile } from '../../../packages/operator/src/identity-file.ts'
import { run, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { contentOfKeyFile } from '../../cluster/support/key-file-of-a-process.ts'
import { answerOf, refusalCode } from '../../cluster/support/operator-command.ts'

interface Ca {
  readonly certificate: Certificate
  readonly privateKey: Uint8Array
}

const DAY_MS = 86_400_000

let sandbox: Sandbox
let company: Ca
/** A CA under the company's root, with a key of its own. */
let intermediate: Ca

const pemOf = (key: Uint8Array): string =>
  `-----BEGIN PRIVATE KEY-----\n${Buffer.from(key).toString('base64')}\n-----END PRIVATE KEY-----\n`
const make = async (commonName: string, lifetimeMs?: number): Promise<Ca> =>
  await createRoot({
    now: Date.now(),
    serial: systemRandom.bytes(20),
    commonName,
    ...(lifetimeMs === undefined ? {} : { lifetimeMs }),
  })
const files = (name: string, certificates: readonly Certificate[], key: Uint8Array): readonly string[] => {
  const [cert, keyFile] = [sandbox.path(`${name}.crt`), sandbox.path(`${name}.key`)]
  writeFileSync(cert, certificates.map(({ pem }) => pem).join(''))
  writeFileSync(keyFile, pemOf(key), { mode: 0o600 })
  return ['--ca-cert', cert, '--ca-key', keyFile]
}
const refusedStart = async (name: string, more: readonly string[]): Promise<string> =>
  refusalCode(await run(['manager', '--data', sandbox.path(name), '--listen', '127.0.0.1:0', '--json', ...more]))
const kept = async (file: string) => {
  const content = await contentOfKeyFile(file)
  return {
    chain: parseCertificateChain(content.certificateChain ?? '').map(({ pem }) => pem),
    roots: parseTrustBundle(content.trustBundle).roots.map(({ pem }) => pem),
  }
}
const given = (...words: readonly string[]): ParsedArguments => ({
  options: Object.fromEntries(words.flatMap((word, at) => (at % 2 === 0 ? [[word.slice(2), words[at + 1]]] : []))),
  positionals: [],
  rest: [],
})

beforeAll(async () => {
  sandbox = new Sandbox()
  company = await make('company root')
  const below = await make('company cluster ca')
  const twin = await crossSignRoot({
    root: below.certificate,
    issuer: company.certificate,
    signer: openSigner(company.privateKey),
    serial: systemRandom.bytes(20),
    now: Date.now(),
    verifier: systemVerifier,
  })
  intermediate = { certificate: twin, privateKey: below.privateKey }
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

describe('the key of an imported CA', () => {
  it('refuses a CA key file that every user of the machine can read', () => {
    const options = files('open', [company.certificate], company.privateKey)
    const [, , , key = ''] = options
    const home = sandbox.path('')
    chmodSync(key, 0o644)
    chmodSync(home, 0o711)
    expect(() => readSuppliedCaFlags(given(...options))).toThrowCode('USAGE')
    for (const [mode, above] of [
      [0o640, 0o711],
      [0o644, 0o700],
    ] as const) {
      chmodSync(key, mode)
      chmodSync(home, above)
      expect(readSuppliedCaFlags(given(...options))?.privateKey).not.toBeNull()
    }
  })

  it('a CA key file with mode 0644 is refused', async () => {
    const more = files('readable', [company.certificate], company.privateKey)
    chmodSync(more[3] ?? '', 0o644)
    chmodSync(sandbox.path(''), 0o711)
    const start = ['manager', '--data', sandbox.path('refused'), '--listen', '127.0.0.1:0', ...more]
    const refused = await run(start)
    expect(refused.code).toBe(2)
    expect(refused.stderr).toContain('run chmod 600')
  })
})

describe('an imported CA', () => {
  it('a cluster can be created with an imported CA, and rotated to another imported CA', async () => {
    const manager = await sandbox.manager('on-root', '127.0.0.1:0', {
      more: files('company', [company.certificate], company.privateKey),
    })
    const worker = await sandbox.worker(manager, 'w1')
    expect((await manager.call<CaAnswer>('ca/info')).certificate).toBe(company.certificate.pem)
    expect((await kept(join(worker.data, 'node.key'))).roots).toEqual([company.certificate.pem])

    const next = await make('company root of next year')
    await answerOf(await manager.operate(['root', 'rotate', ...files('next', [next.certificate], next.privateKey)]))
    await until('all have come over', async () => {
      const { phase } = await manager.call<RootAnswer>('root/status')
      return phase === 'finishing'
    })
    expect((await manager.call<CaAnswer>('ca/info')).certificate).toBe(next.certificate.pem)
    await until('the worker trusts the new root alone', async () => {
      const { roots } = await kept(join(worker.data, 'node.key'))
      return roots.length === 1 && roots[0] === next.certificate.pem
    })
    // A third one is in use already: by its key it would be taken for the second.
    const again = await manager.operate(['root', 'rotate', ...files('again', [next.certificate], next.privateKey)])
    expect(refusalCode(again)).toMatch(/^(AUTHORITY_UNFIT|ROTATION_TARGET_UNFIT)$/)
    // After a leak, such a rotation would report success, and keep the leaked key.
    const sameFiles = files('leaked', [next.certificate], next.privateKey)
    const afterLeak = await manager.operate(['root', 'rotate', '--exposed', ...sameFiles])
    expect(refusalCode(afterLeak)).toMatch(/^(AUTHORITY_UNFIT|ROTATION_TARGET_UNFIT)$/)
  })

  it("if the imported CA is an intermediate, nodes trust its root CA, and the state log holds the intermediate's key but no root key", async () => {
    const more = files('below', [intermediate.certificate, company.certificate], intermediate.privateKey)
    const manager = await sandbox.manager('on-intermediate', '127.0.0.1:0', { more })
    const worker = await sandbox.worker(manager, 'w2')
    const { chain, roots } = await kept(join(worker.data, 'node.key'))
    expect(roots).toEqual([company.certificate.pem])
    expect(chain.slice(1)).toEqual([intermediate.certificate.pem])
    expect((await manager.call<CrlAnswer>('cluster/crl', {})).entries).toBe(0)

    // Operators come from a root itself, and new roots are vouched for by one: neither key is here.
    const csr = await createIdentityFile(sandbox.path('anna.identity'))
    await expect(manager.call('operator/issue', { name: 'anna', csr })).rejects.toThrowCode('AUTHORITY_UNFIT')
    const rotated = await manager.operate(['root', 'rotate'])
    expect(refusalCode(rotated)).toBe('ROOT_KEY_OUTSIDE')
  })

  it('the manager explains why an imported CA is unsuitable, and creates no cluster', async () => {
    const other = await make('other')
    const short = await make('short', 30 * DAY_MS)
    const { certificate, privateKey } = company
    expect(await refusedStart('a', files('a', [certificate], other.privateKey))).toBe('AUTHORITY_KEY_MISMATCH')
    expect(await refusedStart('b', files('b', [short.certificate], short.privateKey))).toBe('AUTHORITY_ENDS_SOON')
    const strangers = [intermediate.certificate, other.certificate]
    expect(await refusedStart('c', files('c', strangers, intermediate.privateKey))).toBe('AUTHORITY_CHAIN_INVALID')
    expect(await refusedStart('d', files('d', [certificate], privateKey).slice(0, 2))).toBe('USAGE')
    const good = files('e', [certificate], privateKey)
    expect(await refusedStart('e', [...good, '--join', '127.0.0.1:1'])).toBe('USAGE')
    // What was refused left nothing behind: the same directory founds a cluster of its own now.
    const manager = await sandbox.manager('a')
    expect((await manager.call<CaAnswer>('ca/info')).certificate).not.toBe(certificate.pem)
    await manager.process.kill('SIGTERM')
    expect(await refusedStart('a', good)).toBe('USAGE')
  })

  it('an error about an imported CA never contains any part of the private key', () => {
    const marked = 'MARKEDKEYMARKEDKEY'
    const [cert, key] = [sandbox.path('marked.crt'), sandbox.path('marked.key')]
    writeFileSync(cert, company.certificate.pem)
    writeFileSync(key, `-----BEGIN PRIVATE KEY-----\n${marked}\n-----END PRIVATE KEY-----\n`)
    let refusal: unknown
    try {
      readSuppliedCaFlags(given('--ca-cert', cert, '--ca-key', key))
    } catch (error) {
      refusal = error
    }
    expect(refusal).toMatchObject({ code: 'USAGE' })
    expect(inspect(refusal)).not.toContain(marked)
  })
})
