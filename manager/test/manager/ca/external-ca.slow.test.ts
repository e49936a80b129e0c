import { appendFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { createNodeKey, exportPrivateKey, httpsPost, systemVerifier } from 'leastwise/identity/node/parts'
import {
  createCsr,
  formatCertificateChain,
  openExternalAuthority,
  parseCertificateChain,
  parseCfsslUrl,
  parseClusterId,
  parseNodeId,
  parseTrustBundle,
} from 'leastwise/identity/parts'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { FakeExternalCa } from '../../../../test/support/external-ca-support.ts'
import { until } from '../../../../test/support/until.ts'
import { readExternalCaFlags } from '../../../packages/cli/src/flags/ca/external-ca-flags.ts'
import type { ParsedArguments } from '../../../packages/cli/src/flags/command.ts'
import type { CaAnswer } from '../../../packages/contract/src/answers/ca.ts'
import type { NodeAnswer } from '../../../packages/contract/src/answers/nodes.ts'
import type { OperatorAnswer } from '../../../packages/contract/src/answers/operators.ts'
import { openExternalCaForNewCluster } from '../../../packages/manager/src/ca/root/external-ca.ts'
import { type Manager, run, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { credentialsIn, managerSays } from '../../cluster/support/issuer-support.ts'
import { contentOfKeyFile } from '../../cluster/support/key-file-of-a-process.ts'
import { answerOf, operate, refusalCode } from '../../cluster/support/operator-command.ts'

const TOKEN_KEY = 'a1b2c3d4e5f60718293a4b5c6d7e8f90'

let sandbox: Sandbox
let ca: FakeExternalCa
let manager: Manager
const options = (from: FakeExternalCa): readonly string[] => [
  ...['--external-ca', from.address, '--external-ca-root', from.rootFile(sandbox.directory)],
]

beforeAll(async () => {
  sandbox = new Sandbox()
  ca = await FakeExternalCa.start()
  manager = await sandbox.manager('manager', '127.0.0.1:0', {
    more: [...options(ca), '--operator-listen', '127.0.0.1:0'],
  })
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
  await ca[Symbol.asyncDispose]()
})

const info = async (): Promise<CaAnswer> => await manager.call('ca/info')
const nodes = async (): Promise<readonly NodeAnswer[]> => await manager.call('node/ls')
const kept = async (data: string) => {
  const [state, own] = [join(data, 'state', 'node.key'), join(data, 'node.key')]
  const content = await contentOfKeyFile(existsSync(state) ? state : own)
  return {
    leaf: parseCertificateChain(content.certificateChain ?? '')[0]!,
    roots: parseTrustBundle(content.trustBundle).roots,
  }
}
const givenOf = (...words: readonly string[]): ParsedArguments => ({
  options: Object.fromEntries(words.flatMap((word, at) => (at % 2 === 0 ? [[word.slice(2), words[at + 1]]] : []))),
  positionals: [],
  rest: [],
})
const refused = async (data: string, more: readonly string[]): Promise<string> =>
  refusalCode(await run(['manager', '--data', sandbox.path(data), '--listen', '127.0.0.1:0', '--json', ...more]))

describe('a cluster whose root key is held by an external CA', () => {
  it('the cluster uses the external CA\'s root certificate, and "ca info" shows where the root key is', async () => {
    const answer = await info()
    expect(answer.certificate).toBe(ca.root.pem)
    expect(answer.externalCa).toEqual({
      addresses: [`${ca.address}/api/v1/cfssl/sign`],
      putOff: { requests: 0, code: null },
    })
    const shown = await operate(['ca', 'info', '--data', manager.data])
    expect(answerOf(shown, (text) => text)).toContain(`key           outside, with ${ca.address}`)
  })

  it('the manager sends a test request to the external CA before it creates the cluster', async () => {
    const [throwAway, own] = ca.asked
    expect(own).toBe(manager.nodeId)
    expect(throwAway).not.toBe(manager.nodeId)
    expect((await nodes()).map(({ id }) => id)).toEqual([manager.nodeId])
  })

  it('the external CA signs the certificates of managers and workers', async () => {
    const worker = await sandbox.worker(manager, 'worker')
    // Lists of evictions need no key of the root: the manager signs them with its own.
    await worker.process.wait('evictions')
    expect(ca.asked).toContain(worker.nodeId)
    for (const data of [manager.data, worker.data]) {
      const { leaf, roots } = await kept(data)
      expect(leaf.issuer.der).toEqual(ca.root.subject.der)
      expect(roots.map(({ pem }) => pem)).toEqual([ca.root.pem])
    }
  })

  it('the manager refuses a certificate that a worker obtained directly from the external CA', async () => {
    const { id } = (await nodes()).find(({ role }) => role === 'worker')!
    const { identity, chain } = await credentialsIn(sandbox.path('worker'))
    const outside = openExternalAuthority({
      urls: [parseCfsslUrl(`${ca.address}/api/v1/cfssl/sign`)],
      http: httpsPost({ serverRoots: ca.root.pem, identity: () => identity }),
      ...{ roots: [ca.root], verifier: systemVerifier },
    })
    const clusterId = parseClusterId(parseNodeSubject(chain[0]!.subject).clusterId)
    const grant = { nodeId: parseNodeId(id), clusterId, role: 'worker', lifetimeMs: 90 * 86_400_000 } as const
    const key = createNodeKey()
    const options = { now: Date.now(), signal: new AbortController().signal }
    const leaf = await outside.issue(await createCsr(key), grant, options)
    const forged = { ...identity, privateKey: exportPrivateKey(key), certificateChain: formatCertificateChain([leaf]) }
    expect(await managerSays(manager.address, forged, 'Dispatcher/Assignments')).toBe('PEER_UNKNOWN')
    expect(await managerSays(manager.address, identity, 'Dispatcher/Assignments')).not.toBe('PEER_UNKNOWN')
  })

  it('when the manager renews its certificate, the current certificate authenticates the manager to the external CA', async () => {
    const { serial } = (await kept(manager.data)).leaf
    await manager.call('node/renew', { node: manager.nodeId })
    expect((await kept(manager.data)).leaf.serial).not.toBe(serial)
    expect(ca.clients[0]).toBeNull()
    expect(ca.clients.at(-1)).toBe(manager.nodeId)
  })

  it('a certificate request stays pending while the external CA is down, and is signed later', async () => {
    ca.mood = 'away'
    const joining = sandbox.worker(manager, 'patient')
    joining.catch(() => undefined)
    const delayed = await manager.process.wait('signing-delayed')
    expect(delayed).toMatchObject({ code: 'EXTERNAL_CA_UNREACHABLE', retryable: true })
    expect((await nodes()).map(({ certificate }) => certificate)).toContain('pending')
    expect((await info()).externalCa?.putOff).toEqual({ requests: 1, code: 'EXTERNAL_CA_UNREACHABLE' })
    ca.mood = 'signing'
    const { nodeId } = await joining
    expect(ca.asked.at(-1)).toBe(nodeId)
    await until('nothing waits any more', async () => (await info()).externalCa?.putOff.requests === 0)
  })

  it.each([
    ['refusing', 'EXTERNAL_CA_REFUSED'],
    ['widening', 'ISSUED_SUBJECT_MISMATCH'],
    ['repeating', 'ISSUED_SERIAL_REPEATED'],
  ] as const)(
    'an external CA with the behaviour "%s" causes the error %s, and the node is not admitted',
    async (mood, code) => {
      ca.mood = mood
      const { serial } = (await kept(manager.data)).leaf
      const tokenFile = sandbox.tokenFile(manager.workerToken)
      const process = sandbox.start([
        ...['worker', '--data', sandbox.path(`of-${mood}`), '--join', manager.address, '--token-file', tokenFile],
      ])
      await manager.process.wait('signing-delayed', (line) => line['code'] === code && line['retryable'] === false)
      await process.kill('SIGTERM')
      expect((await info()).externalCa?.putOff).toMatchObject({ code })
      const [pending] = (await nodes()).filter(({ certificate }) => certificate === 'pending')
      expect(pending).toMatchObject({ role: 'worker', serial: '-' })
      ca.mood = 'signing'
      await until('the request is signed', async () => (await info()).externalCa?.putOff.requests === 0)
      expect((await kept(manager.data)).leaf.serial).toBe(serial)
      await manager.call('node/rm', { node: pending?.id })
    },
  )

  it("a worker's single-use join token stays usable after the external CA has refused the worker's certificate request", async () => {
    const made = await operate(['token', 'create', 'worker', '--uses', '1', '--data', manager.data, '--json'])
    const { token } = answerOf<{ readonly token: string }>(made)
    ca.mood = 'refusing'
    const words = ['--data', sandbox.path('once'), '--join', manager.address, '--token-file', sandbox.tokenFile(token)]
    expect(refusalCode(await run(['worker', ...words, '--json']))).toBe('MANAGER_REFUSED')
    ca.mood = 'signing'
    const { nodeId, data } = await sandbox.worker(manager, 'once', { token })
    expect((await kept(data)).leaf.subject.attributes.at(-1)?.value).toBe(nodeId)
    expect(readdirSync(data)).not.toContain('joining.key')
  })

  it('the manager revokes the certificate of an evicted node at the external CA', async () => {
    const { nodeId, data } = await sandbox.worker(manager, 'leaver')
    const { serial } = (await kept(data)).leaf
    await manager.call('node/rm', { node: nodeId })
    const told = `${BigInt(`0x${serial}`)} privilegewithdrawn`
    await until('the CA is told', async () => await Promise.resolve(ca.revoked.includes(told)))
  })

  it('the external CA signs operator certificates, and the manager refuses a returned certificate with a wrong subject', async () => {
    const identity = sandbox.path('alice.identity')
    const csr = sandbox.path('alice.csr')
    writeFileSync(
      csr,
      answerOf(await operate(['operator', 'request', '--identity', identity]), (text) => text),
    )
    const issue = ['operator', 'issue', 'alice', '--csr', csr]
    ca.mood = 'widening'
    expect(refusalCode(await manager.operate(issue))).toBe('ISSUED_SUBJECT_MISMATCH')
    ca.mood = 'away'
    expect(refusalCode(await manager.operate(issue))).toBe('EXTERNAL_CA_UNREACHABLE')
    ca.mood = 'signing'
    expect(await manager.call<readonly OperatorAnswer[]>('operator/ls')).toEqual([])
    appendFileSync(
      identity,
      answerOf(await operate([...issue, '--data', manager.data]), (text) => text),
    )
    const [alice] = await manager.call<readonly OperatorAnswer[]>('operator/ls')
    expect(ca.asked.at(-1)).toBe(alice?.id)
    const endpoint = String((await manager.process.wait('ready'))['operatorAddress'])
    const afar = ['--manager', endpoint, '--identity', identity]
    expect(answerOf(await operate(['node', 'ls', ...afar]), (text) => text)).toContain(manager.nodeId)
    // A CRL is signed with the key of the root itself, which nobody can ask for.
    expect(refusalCode(await operate(['cluster', 'crl', ...afar, '--json']))).toBe('ROOT_KEY_OUTSIDE')
    answerOf(await manager.operate(['operator', 'rm', 'alice']))
    expect(refusalCode(await operate(['node', 'ls', ...afar, '--json']))).toBe('PEER_EVICTED')
  })

  it('"root rotate" is refused because the manager does not have the root key', async () => {
    expect(refusalCode(await manager.operate(['root', 'rotate']))).toBe('ROOT_KEY_OUTSIDE')
  })

  it('a manager refuses to restart without the addresses of the external CA, or with a different root certificate for that CA', async () => {
    await manager.process.kill('SIGTERM')
    expect(await refused('manager', [])).toBe('EXTERNAL_CA_NEEDED')
    await using other = await FakeExternalCa.start()
    const foreign = ['--external-ca', ca.address, '--external-ca-root', other.rootFile(sandbox.directory)]
    expect(await refused('manager', foreign)).toBe('EXTERNAL_CA_DIFFERS')
    manager = await sandbox.manager('manager', '127.0.0.1:0', { more: ['--external-ca', ca.address] })
    expect((await info()).certificate).toBe(ca.root.pem)
  })
})

describe('creating a cluster with an external CA', () => {
  it('creates no data directory if the test request to the external CA fails', async () => {
    await using other = await FakeExternalCa.start()
    const mixed = [
      ...['--external-ca', other.address, '--external-ca-root', ca.rootFile(sandbox.directory)],
      ...['--external-ca-server-root', other.rootFile(sandbox.directory)],
    ]
    expect(await refused('unborn', mixed)).toBe('ISSUED_ISSUER_UNTRUSTED')
    expect(existsSync(sandbox.path('unborn'))).toBe(false)
  })

  it.each([
    ['signs under another root', 'signing', false, 'EXTERNAL_CA_UNTRUSTED'],
    ['is away', 'away', true, 'EXTERNAL_CA_UNREACHABLE'],
    ['turns it down', 'refusing', true, 'EXTERNAL_CA_REFUSED'],
    ['signs more than was asked for', 'widening', true, 'ISSUED_SUBJECT_MISMATCH'],
  ] as const)('creates no cluster if the CA server %s', async (_name, mood, ownRoot, code) => {
    await using other = await FakeExternalCa.start()
    other.mood = mood
    const root = (ownRoot ? other : ca).rootFile(sandbox.directory)
    const settings = readExternalCaFlags(givenOf('--external-ca', other.address, '--external-ca-root', root))!
    const founding = openExternalCaForNewCluster(settings, { now: Date.now(), signal: new AbortController().signal })
    await expect(founding).rejects.toThrowCode(code)
  })

  it('neither stores nor prints the authentication key for the external CA', async () => {
    await using authed = await FakeExternalCa.start({ tokenKey: TOKEN_KEY })
    const keyFile = join(sandbox.directory, 'token-key')
    writeFileSync(keyFile, `${TOKEN_KEY}\n`, { mode: 0o600 })
    const more = [...options(authed), '--external-ca-auth-key-file', keyFile]
    const started = await sandbox.manager('authed', '127.0.0.1:0', { more })
    await started.call('node/renew', { node: started.nodeId })
    expect((await started.call<CaAnswer>('ca/info')).externalCa?.addresses).toEqual([
      `${authed.address}/api/v1/cfssl/authsign`,
    ])
    const { stdout, stderr } = await started.process.kill('SIGTERM')
    const raw = Buffer.from(TOKEN_KEY, 'hex')
    for (const file of readdirSync(started.data, { recursive: true, withFileTypes: true })) {
      if (!file.isFile()) continue
      const bytes = readFileSync(join(file.parentPath, file.name))
      expect(bytes.includes(raw) || bytes.includes(TOKEN_KEY), file.name).toBe(false)
    }
    expect(stdout + stderr).not.toContain(TOKEN_KEY)

    writeFileSync(keyFile, 'f'.repeat(32))
    expect(await refused('unborn', more)).toBe('EXTERNAL_CA_REFUSED')
  })

  it('refuses an external CA for a cluster that has its own root key', async () => {
    const own = await sandbox.manager('own')
    expect((await own.call<CaAnswer>('ca/info')).externalCa).toBeNull()
    await own.process.kill('SIGTERM')
    expect(await refused('own', options(ca))).toBe('EXTERNAL_CA_DIFFERS')
  })

  it("with --external-ca-for-next-root, a new cluster starts with its own root key instead of the external CA's root", async () => {
    const more = [...options(ca), '--external-ca-for-next-root']
    const waiting = await sandbox.manager('waiting', '127.0.0.1:0', { more })
    const answer = await waiting.call<CaAnswer>('ca/info')
    expect(answer).toMatchObject({ rootKey: 'log', externalCa: null })
    expect(answer.certificate).not.toBe(ca.root.pem)
  })

  it.each([
    ['a root without addresses', ['--external-ca-root', 'ROOT'], 'USAGE'],
    ['no root to found on', ['--external-ca', 'https://127.0.0.1:1'], 'USAGE'],
    [
      'an address without TLS',
      ['--external-ca', 'http://127.0.0.1:1', '--external-ca-root', 'ROOT'],
      'EXTERNAL_CA_URL_INVALID',
    ],
    [
      'a password in an address',
      ['--external-ca', 'https://me:MARKED@127.0.0.1:1', '--external-ca-root', 'ROOT'],
      'EXTERNAL_CA_URL_INVALID',
    ],
    [
      'a token endpoint without a key',
      ['--external-ca', 'https://127.0.0.1:1/authsign', '--external-ca-root', 'ROOT'],
      'USAGE',
    ],
    ['a key that is none', ['--external-ca', 'https://127.0.0.1:1', '--external-ca-auth-key-file', 'MARKED'], 'USAGE'],
    [
      'a certificate without its key',
      ['--external-ca', 'https://127.0.0.1:1', '--external-ca-client-cert', 'ROOT'],
      'USAGE',
    ],
    [
      'a private key that is none',
      [
        '--external-ca',
        'https://127.0.0.1:1',
        '--external-ca-client-cert',
        'ROOT',
        '--external-ca-client-key',
        'MARKED',
      ],
      'USAGE',
    ],
    [
      'a file that is not there',
      ['--external-ca', 'https://127.0.0.1:1', '--external-ca-root', '/nowhere/root.pem'],
      'USAGE',
    ],
    [
      'a root that is none',
      ['--external-ca', 'https://127.0.0.1:1', '--external-ca-root', 'MARKED'],
      'TRUST_BUNDLE_MALFORMED',
    ],
  ])('refuses %s', async (_name, words, code) => {
    const marked = sandbox.path('marked')
    writeFileSync(marked, 'MARKED-CONTENT\n')
    const real = words.map((word) =>
      word === 'ROOT' ? ca.rootFile(sandbox.directory) : word === 'MARKED' ? marked : word,
    )
    const found = async (): Promise<unknown> => {
      const settings = readExternalCaFlags(givenOf(...real))
      return (
        settings &&
        (await openExternalCaForNewCluster(settings, { now: Date.now(), signal: new AbortController().signal }))
      )
    }
    const refusal = await found().catch((error: unknown) => error)
    expect(() => {
      throw refusal
    }).toThrowCode(code)
    expect(inspect(refusal)).not.toContain('MARKED')
  })

  it('appends the default CFSSL path to a CA URL only if the URL has no path', () => {
    const url = 'https://ca.example:8888/swarm/sign'
    expect(readExternalCaFlags(givenOf('--external-ca', `${url},https://ca.example/`))?.urls).toEqual([
      url,
      'https://ca.example/api/v1/cfssl/sign',
    ])
    expect(readExternalCaFlags(givenOf())).toBeNull()
  })
})
