import { once } from 'node:events'
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  existsSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request as requestOverTls } from 'node:https'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { connect } from 'node:tls'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { clientContextOptions } from 'leastwise/identity/node/parts'
import { evictionBook, parseClusterId, parseNodeId } from 'leastwise/identity/parts'
import { createPublisher } from 'leastwise/trust/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { bookWith, ofNode as evictionOf } from '../../../../../test/blocks/membership/support/eviction-support.ts'
import { until } from '../../../../../test/support/until.ts'
import { readTargetManager } from '../../../../packages/cli/src/flags/target.ts'
import type { CaAnswer } from '../../../../packages/contract/src/answers/ca.ts'
import type { NodeAnswer } from '../../../../packages/contract/src/answers/nodes.ts'
import type { OperatorAnswer, OperatorIdentityAnswer } from '../../../../packages/contract/src/answers/operators.ts'
import type { SecretAnswer } from '../../../../packages/contract/src/answers/secrets.ts'
import { parseAddress } from '../../../../packages/contract/src/system/options/address.ts'
import { callManager, streamFromManager } from '../../../../packages/operator/src/client.ts'
import { createIdentityFile, readIdentityFile } from '../../../../packages/operator/src/identity-file.ts'
import { formatEvictionsPemBlock } from '../../../../packages/operator/src/known-evictions.ts'
import { buildRemoteRequestOptions } from '../../../../packages/operator/src/remote-manager.ts'
import {
  type Announced,
  type Manager,
  run,
  Sandbox,
  type WorkerProcess,
} from '../../../cluster/support/cluster-processes.ts'
import { contentOfKeyFile } from '../../../cluster/support/key-file-of-a-process.ts'
import { answerOf, type Outcome, operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { rawHttp2 } from '../../../support/swarm-raw.ts'

const ENDPOINT = ['--operator-listen', '127.0.0.1:0']

let sandbox: Sandbox
let manager: Manager
let worker: WorkerProcess
let endpoint: string

const start = async (name: string): Promise<Manager> => {
  const started = await sandbox.manager(name, '127.0.0.1:0', { more: ENDPOINT })
  return started
}
const endpointOf = async (started: Manager): Promise<string> =>
  String((await started.process.wait('ready'))['operatorAddress'])
/** An operator as they begin: a key on their own machine, and a request. */
async function request(name: string): Promise<{ readonly file: string; readonly csr: string }> {
  const file = sandbox.path(`${name}.identity`)
  return { file, csr: await createIdentityFile(file) }
}
async function operator(name: string, of = manager): Promise<string> {
  const { file, csr } = await request(name)
  const { certificate, trustBundle } = await of.call<OperatorIdentityAnswer>('operator/issue', { name, csr })
  appendFileSync(file, certificate + trustBundle)
  return file
}
/** The same by commands, as people type them. */
async function operatorByHand(name: string): Promise<string> {
  const [file, csr] = [sandbox.path(`${name}.identity`), sandbox.path(`${name}.csr`)]
  const asText = (outcome: Outcome): string => answerOf(outcome, (text) => text)
  writeFileSync(csr, asText(await operate(['operator', 'request', '--identity', file])))
  appendFileSync(file, asText(await operate(['operator', 'issue', name, '--csr', csr, '--data', manager.data])))
  return file
}
const afar = async (identity: string, args: readonly string[], input = ''): Promise<Outcome> =>
  await operate([...args, '--manager', endpoint, '--identity', identity, '--json'], input)
const call = async <Answer>(identity: string, path: string, body: object = {}): Promise<Answer> =>
  await callManager(
    { address: parseAddress(endpoint), identity: readIdentityFile(identity, Date.now()) },
    { path, body },
  )

/** An identity file made of what a node holds. */
async function ofNode(keyFile: string, name: string): Promise<string> {
  const content = await contentOfKeyFile(keyFile)
  const { privateKey, certificateChain, trustBundle } = content
  const key = `-----BEGIN PRIVATE KEY-----\n${Buffer.from(privateKey).toString('base64')}\n-----END PRIVATE KEY-----\n`
  const file = sandbox.path(name)
  writeFileSync(file, key + (certificateChain ?? '') + trustBundle, { mode: 0o600 })
  return file
}

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await start('manager')
  endpoint = await endpointOf(manager)
  worker = await sandbox.worker(manager, 'worker')
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

describe('a remote operator', () => {
  let alice: string
  beforeAll(async () => {
    alice = await operatorByHand('alice')
  })

  it("only the file's owner can read the operator's key file, and an existing key file is never overwritten", async () => {
    expect(statSync(alice).mode & 0o777).toBe(0o600)
    const before = readFileSync(alice, 'utf8')
    const again = await operate(['operator', 'request', '--identity', alice, '--json'])
    expect(refusalCode(again)).toBe('OPERATOR_IDENTITY_UNFIT')
    expect(readFileSync(alice, 'utf8')).toBe(before)
  })

  it('a remote operator can run the same CLI commands as a local operator', async () => {
    const nodes = answerOf<readonly NodeAnswer[]>(await afar(alice, ['node', 'ls']))
    expect(nodes.map(({ id }) => id).sort()).toEqual([manager.nodeId, worker.nodeId].sort())
    const secret = answerOf<SecretAnswer>(await afar(alice, ['secret', 'create', 'from-afar'], 'value'))
    expect(secret.sizeBytes).toBe(5)
    await expect(call(alice, 'secret/rm', { secret: 'nothing' })).rejects.toThrowCode('NOT_FOUND')
    const [listed] = await call<readonly OperatorAnswer[]>(alice, 'operator/ls')
    expect(listed).toMatchObject({ name: 'alice', state: 'active' })
    const told = await manager.process.wait('operator-call', (line) => line['path'] === 'secret/create')
    expect(told['operator']).toBe(listed?.id)
  })

  it("a remote operator cannot write a file on the manager's machine", async () => {
    const file = sandbox.path('from-afar.backup')
    expect(refusalCode(await afar(alice, ['backup', file]))).toBe('OPERATOR_REFUSED')
    expect(existsSync(file)).toBe(false)
  })

  it('with a trust root, the CLI connects only to a manager that the signed policy lists', async () => {
    const publisher = await createPublisher({ directory: sandbox.path('trust'), wrapper: clearWrapper })
    const sign = async (key: string): Promise<void> => {
      await publisher.setPolicy({ ...(await publisher.policy()), managers: [key] })
    }
    const identity = sandbox.path('trusting.identity')
    copyFileSync(alice, identity)
    const source = join(sandbox.path('trust'), 'public')
    const list = ['node', 'ls', '--trust-root', join(source, 'root.json'), '--trust-source', source]
    await sign('0'.repeat(64))
    expect(refusalCode(await afar(identity, list))).toBe('MANAGER_UNSIGNED')
    expect(refusalCode(await afar(identity, ['node', 'ls']))).toBe('USAGE')
    expect(refusalCode(await operate([...list, '--data', manager.data, '--json']))).toBe('USAGE')
    await sign((await manager.call<{ readonly key: string }>('node/pin')).key)
    expect(answerOf<readonly NodeAnswer[]>(await afar(identity, list))).toHaveLength(2)
  })

  it('an operator cannot act as a node, and a node cannot act as an operator', async () => {
    const nodes = [
      await ofNode(join(worker.data, 'node.key'), 'of-worker'),
      await ofNode(join(manager.data, 'state', 'node.key'), 'of-manager'),
    ]
    for (const node of nodes) await expect(call(node, 'node/ls')).rejects.toThrowCode('PEER_SUBJECT_INVALID')
    await manager.process.wait('operator-refused')
    const session = await rawHttp2(
      Number(manager.address.split(':')[1]),
      clientContextOptions(readIdentityFile(alice, Date.now())),
    )
    await new Promise((resolve) => session.once('close', resolve))
    const refused = await manager.process.wait('connection-refused')
    expect(refused['code']).toBe('PEER_PROFILE_INVALID')
  })

  it('issuing a certificate for an existing operator name creates no second operator, and the old certificate stays valid', async () => {
    const { csr } = await request('alice-again')
    const issued = await manager.call<OperatorIdentityAnswer>('operator/issue', { name: 'alice', csr })
    const operators = await manager.call<readonly OperatorAnswer[]>('operator/ls')
    expect(operators.map(({ id }) => id)).toEqual([issued.id])
    expect(issued.notAfter - Date.now()).toBeLessThanOrEqual(8 * 3_600_000)
    expect(await call(alice, 'node/ls')).toHaveLength(2)
  })

  it('a removed operator is refused at once and after a manager restart, and other operators are not affected', async () => {
    const bob = await operator('bob')
    answerOf(await afar(bob, ['operator', 'rm', 'alice']))
    await expect(call(alice, 'node/ls')).rejects.toThrowCode('PEER_EVICTED')
    await manager.process.kill('SIGTERM')
    manager = await start('manager')
    endpoint = await endpointOf(manager)
    expect(refusalCode(await afar(alice, ['node', 'ls']))).toBe('PEER_EVICTED')
    expect(await call(bob, 'node/ls')).toHaveLength(2)
    const operators = await manager.call<readonly OperatorAnswer[]>('operator/ls')
    expect(operators.map(({ name, state }) => [name, state])).toEqual([
      ['alice', 'removed'],
      ['bob', 'active'],
    ])
  })

  it("the CLI sends nothing to a manager that the operator's identity file lists as evicted", async () => {
    const hal = await operatorByHand('hal')
    expect(await call(hal, 'node/ls')).toHaveLength(2)
    const text = readFileSync(hal, 'utf8')
    const { clusterId } = await manager.call<CaAnswer>('ca/info')
    const eviction = evictionOf(parseNodeId(manager.nodeId), Date.now())
    const evictions = formatEvictionsPemBlock(bookWith(evictionBook.initial, eviction), parseClusterId(clusterId))
    const before = text.slice(0, text.indexOf('-----BEGIN LEASTWISE EVICTIONS-----'))
    writeFileSync(hal, before + evictions)
    expect(refusalCode(await afar(hal, ['secret', 'create', 'for-nobody'], 'kingfisher'))).toBe('MANAGER_UNTRUSTED')
    expect((await manager.call<readonly SecretAnswer[]>('secret/ls')).map(({ name }) => name)).not.toContain(
      'for-nobody',
    )
    writeFileSync(hal, before + evictions.replace('TFdF', 'TFdG'))
    expect(refusalCode(await afar(hal, ['node', 'ls']))).toBe('OPERATOR_IDENTITY_UNFIT')
  })

  it("an operator receives the manager's events as they occur, until the operator is removed", async () => {
    const identity = readIdentityFile(await operator('ivy'), Date.now())
    const target = { address: parseAddress(endpoint), identity }
    const events = streamFromManager<Announced>(target, { path: 'events', query: { follow: '' } })
    const seen: string[] = []
    const reading = (async () => {
      for await (const { event, path } of events) seen.push(`${event} ${String(path)}`)
    })()
    const refused = expect(reading).rejects.toThrowCode('PEER_EVICTED')
    await until('the call itself', () => seen.includes('operator-call events'))
    const jo = await operator('jo')
    await call(jo, 'token/ls')
    await until('what another operator does', () => seen.includes('operator-call token/ls'))
    await manager.call('operator/rm', { operator: 'ivy' })
    await call(jo, 'secret/ls')
    await refused
    expect(seen).not.toContain('operator-call secret/ls')
  })

  it('a request in progress fails if its operator is removed', async () => {
    const gus = readIdentityFile(await operator('gus'), Date.now())
    const body = JSON.stringify({ name: 'another-name', csr: (await request('another')).csr })
    const asked = requestOverTls({
      ...{ ...buildRemoteRequestOptions({ address: parseAddress(endpoint), identity: gus }), method: 'POST' },
      ...{ path: '/operator/issue', headers: { 'content-length': Buffer.byteLength(body) } },
    })
    const answered = once(asked, 'response')
    asked.write(body.slice(0, 1))
    await manager.process.wait('operator-call', (line) => line['path'] === 'operator/issue')
    await manager.call('operator/rm', { operator: 'gus' })
    asked.end(body.slice(1))
    const [response] = (await answered) as [IncomingMessage]
    expect(await json(response)).toMatchObject({ error: { code: 'PEER_EVICTED' } })
    const operators = await manager.call<readonly OperatorAnswer[]>('operator/ls')
    expect(operators.map(({ name }) => name)).not.toContain('another-name')
  })

  it('an operator and a manager of different clusters refuse each other', async () => {
    const carol = await operator('carol')
    const other = await start('other')
    const theirs = await operator('dave', other)
    await expect(call(theirs, 'node/ls')).rejects.toThrowCode('MANAGER_UNTRUSTED')
    // Their key and certificate, with our roots: neither side believes the other.
    const [ours, foreign] = [readFileSync(carol, 'utf8'), readFileSync(theirs, 'utf8')]
    const roots = (text: string): string => text.slice(text.lastIndexOf('-----BEGIN CERTIFICATE-----'))
    const mixed = sandbox.path('mixed')
    writeFileSync(mixed, foreign.replace(roots(foreign), roots(ours)), { mode: 0o600 })
    expect(refusalCode(await afar(mixed, ['node', 'ls']))).toBe('MANAGER_UNTRUSTED')
    const careless = {
      ...clientContextOptions(readIdentityFile(mixed, Date.now())),
      checkServerIdentity: () => undefined,
    }
    const socket = connect({ ...careless, ...parseAddress(endpoint), ALPNProtocols: ['http/1.1'] })
    let answered = ''
    socket.on('data', (data: Buffer) => {
      answered += data.toString()
    })
    socket.write('POST /node/ls HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}')
    socket.on('error', () => undefined)
    await new Promise((resolve) => socket.once('close', resolve))
    expect(answered).toBe('')
    await other.process.kill('SIGTERM')
    endpoint = await endpointOf(other)
    await expect(call(theirs, 'node/ls')).rejects.toThrowCode('MANAGER_NOT_RUNNING')
    endpoint = await endpointOf(manager)
  })
})

describe('an address that accepts connections and never answers', () => {
  it('callManager times out with MANAGER_NOT_RUNNING if the server never answers', { timeout: 30_000 }, async () => {
    const silent = createServer(() => undefined).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    const address = { host: '127.0.0.1', port: (silent.address() as AddressInfo).port }
    const identity = readIdentityFile(await operator('zoe'), Date.now())
    await expect(callManager({ address, identity }, { path: 'status' })).rejects.toThrowCode('MANAGER_NOT_RUNNING')
    silent.close()
  })
})

describe("an operator's identity file", () => {
  it('refuses an invalid identity file without quoting its content', async () => {
    const good = await operator('erin')
    const text = readFileSync(good, 'utf8')
    const key = text.slice(0, text.indexOf('-----BEGIN CERTIFICATE-----'))
    const bad: Readonly<Record<string, string>> = {
      'the key alone': key,
      'no key': text.slice(key.length),
      'two keys': readFileSync(await operator('other-erin'), 'utf8').slice(0, key.length) + text,
      'no roots': text.slice(0, text.lastIndexOf('-----BEGIN CERTIFICATE-----')),
      'a damaged key': text.replace(/(KEY-----\n.{20})..../, '$1MARK'),
      'something else': 'MARKED\n',
      'far too much': 'MARKED\n'.repeat(20_000),
    }
    for (const [name, content] of Object.entries(bad)) {
      const file = sandbox.path('bad')
      writeFileSync(file, content, { mode: 0o600 })
      expect(() => readIdentityFile(file, Date.now()), name).toThrowCode('OPERATOR_IDENTITY_UNFIT')
      expect(() => readIdentityFile(file, Date.now()), name).not.toThrow(/MARK/)
    }
    expect(() => readIdentityFile(sandbox.path('absent'), Date.now())).toThrowCode('OPERATOR_IDENTITY_UNFIT')
    expect(() => readIdentityFile(good, Date.now() + 9 * 3_600_000)).toThrowCode('OPERATOR_IDENTITY_UNFIT')
    const open = sandbox.path('open')
    copyFileSync(good, open)
    chmodSync(open, 0o640)
    expect(() => readIdentityFile(open, Date.now())).toThrowCode('OPERATOR_IDENTITY_UNFIT')
    expect(readIdentityFile(good, Date.now()).trustBundle).toContain('BEGIN CERTIFICATE')
  })

  it('reads an identity file with CRLF, comments or a byte order mark, and through a symbolic link', async () => {
    const good = await operator('fritz')
    const text = readFileSync(good, 'utf8')
    const identity = readIdentityFile(good, Date.now())
    const link = sandbox.path('link-to-fritz')
    symlinkSync(good, link)
    expect(readIdentityFile(link, Date.now())).toEqual(identity)
    const forms = [text.replaceAll('\n', '\r\n'), `# Fritz\n\n${text.trimEnd()}`, Buffer.from(`\ufeff${text}`)]
    for (const [at, form] of forms.entries()) {
      const file = sandbox.path(`fritz-${at}`)
      writeFileSync(file, form, { mode: 0o600 })
      expect(readIdentityFile(file, Date.now())).toEqual(identity)
    }
    // Windows PowerShell 5 appends UTF-16.
    const [key = '', ...issued] = text.split(/(?=-----BEGIN)/)
    const mixed = sandbox.path('fritz-mixed')
    writeFileSync(mixed, Buffer.concat([Buffer.from(key), Buffer.from(issued.join(''), 'utf16le')]), { mode: 0o600 })
    expect(() => readIdentityFile(mixed, Date.now())).toThrow('the identity file is not UTF-8')
  })
})

describe('the operator endpoint', () => {
  it('the endpoint is off by default, and refuses to listen on a public address', async () => {
    const words = ['manager', '--data', sandbox.path('exposed'), '--listen', '127.0.0.1:0', '--json']
    expect(refusalCode(await run([...words, '--operator-listen', '0.0.0.0:0']))).toBe('ADDRESS_REFUSED')
    expect(existsSync(sandbox.path('exposed'))).toBe(false)
  })

  it.each([
    ['a manager without an identity', { manager: '127.0.0.1:1' }],
    ['an identity without a manager', { identity: 'file' }],
    ['two managers', { manager: '127.0.0.1:1', identity: 'file', data: 'x' }],
  ])('the CLI refuses connection options that specify %s', async (_name, options) => {
    await expect(readTargetManager({ options, positionals: [], rest: [] })).rejects.toThrowCode('USAGE')
  })

  it('refuses to issue an operator certificate with an invalid lifetime, name or CSR', async () => {
    const { csr } = await request('frank')
    const body = { name: 'frank', csr }
    const issue = async (change: object): Promise<unknown> =>
      await manager.call('operator/issue', { ...body, ...change })
    await expect(issue({ lifetimeMs: 86_400_001 })).rejects.toThrowCode('USAGE')
    await expect(issue({ lifetimeMs: 1 })).rejects.toThrowCode('USAGE')
    await expect(issue({ name: '' })).rejects.toThrowCode('USAGE')
    await expect(issue({ name: 'x'.repeat(129) })).rejects.toThrowCode('USAGE')
    await expect(issue({ csr: 'none' })).rejects.toThrowCode('CSR_MALFORMED')
    await expect(manager.call('operator/rm', { operator: 'nobody' })).rejects.toThrowCode('NOT_FOUND')
    const { name } = await manager.call<OperatorIdentityAnswer>('operator/issue', { ...body, lifetimeMs: 86_400_000 })
    expect(name).toBe('frank')
  })
})
