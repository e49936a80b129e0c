import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, openJournal, openManager, openNode, runWithSecrets } from '@leastwise/cluster'
import { etcdLog } from '@leastwise/cluster/etcd'
import { callManager, formatAddress, listFromManager, parseAddress } from '@leastwise/cluster/operator'
import { externalRoot, fileRoot, hsmRoot } from '@leastwise/cluster/root'
import { createTestbed } from '@leastwise/cluster/testing'
import { afterAll, expect, it } from 'vitest'

const directory = mkdtempSync(join(tmpdir(), 'lw-'))
const testbed = createTestbed()
const count = { initial: 0, decide: (_state: number, more: unknown) => more as number[], evolve: (a: number) => a + 1 }
const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:1', state: { count } })
const { token } = await manager.tokens.create({ role: 'worker' })
const node = await testbed.openNode({ directory: 'node', managers: [manager.address], token })
const journal = await openJournal<number, number>({
  directory: join(directory, 'journal'),
  initial: 0,
  evolve: (sum, more) => (more < 0 ? (undefined as never) : sum + more),
})
afterAll(async () => {
  await journal.close()
  await testbed.close()
  rmSync(directory, { recursive: true, force: true })
})

const path = join(directory, 'new')
const sum = { directory: path, initial: 0, evolve: (a: number) => a }
const there = { directory: path, listen: '127.0.0.1:0' }
const joining = { directory: path, managers: [manager.address] }
const program = ['true'] as const
const cycle: unknown[] = []
cycle.push(cycle)

/** A call from untyped JavaScript: the function, its arguments, and the expected message or code. */
type Call = readonly [call: (...given: never[]) => unknown, given: readonly unknown[], refusal: RegExp | string]

const calls: readonly Call[] = [
  [openJournal, [], /^openJournal: the options must be an object/],
  [
    openJournal,
    [{ ...sum, directory: Buffer.from('data') }],
    /^openJournal: directory must be the path of a directory, but is a Uint8Array/,
  ],
  [
    openJournal,
    [{ ...sum, directory: 'a\0b' }],
    /^openJournal: directory must be the path of a directory, but is a string with a NUL character/,
  ],
  [openJournal, [{ ...sum, evolve: 'sum' }], /^openJournal: evolve must be a function, but is a string/],
  [openJournal, [{ ...sum, initial: Promise.resolve(0) }], /^openJournal: initial: Promise cannot be kept/],
  [
    openJournal,
    [{ ...sum, unlockKey: null }],
    /^openJournal: unlockKey must be an unlock key or a pair of keys, but is null/,
  ],
  [openJournal, [{ ...sum, unlockKey: 'heron' }], 'UNLOCK_KEY_MALFORMED'],
  [journal.append, [-1], /evolve has to return the next state/],
  [journal.append, [undefined], /^journal.append: undefined cannot be kept; give strings, numbers/],
  [journal.lock, [], /^journal.lock: the options must be an object/],
  [journal.lock, [{ unlockKey: undefined }], /^journal.lock: unlockKey must be a string or bytes, but is undefined/],
  [runWithSecrets, [undefined, program], /^runWithSecrets: secrets is undefined; give strings or bytes by names/],
  [runWithSecrets, [new Map([['db', 'heron']]), program], /^runWithSecrets: secrets is an object; give strings/],
  [runWithSecrets, [{ db: 5 }, program], /^runWithSecrets: secrets is an object in which "db" is a number; give str/],
  [runWithSecrets, [{ db: 'heron' }, ['']], /^runWithSecrets: command has to be a list/],
  [runWithSecrets, [{ db: 'heron' }, ['sh', 5]], /^runWithSecrets: command has to be a list/],
  [runWithSecrets, [{ db: 'heron' }, program, { cwd: 5 }], /^runWithSecrets: cwd is a number/],
  [runWithSecrets, [{ db: 'heron' }, program, { signal: {} }], /^runWithSecrets: signal is an object; give an Abort/],
  [openManager, [{ directory: path }], /^openManager: listen is undefined; give a string/],
  [openManager, [{ ...there, listen: '127.0.0.1' }], 'ADDRESS_INVALID'],
  [openManager, [{ ...there, state: 'count' }], /^openManager: state is a string; give an object/],
  [openManager, [{ ...there, onEvent: {} }], /^openManager: onEvent is an object; give a function/],
  [openManager, [{ ...there, token }], /^openManager: managers is missing/],
  [openManager, [{ ...there, managers: [], token }], /^openManager: managers is missing/],
  [openManager, [{ ...there, issueFrom: 'Root' }], /^openManager: issueFrom is another string; give 'root' or/],
  [openManager, [{ ...there, root: { path } }], /^openManager: give as root what fileRoot/],
  [openManager, [{ ...there, log: {} }], /^openManager: give as log/],
  [openManager, [{ ...there, ownCa: {} }], /^ownCa of openManager: certificates is undefined/],
  [openManager, [{ ...there, unlockKey: 'SWMKEY-1-short' }], 'UNLOCK_KEY_MALFORMED'],
  [openNode, [{ ...joining, managers: 'db' }], /^openNode: managers has to be an array/],
  [openNode, [{ ...joining, token: 5 }], /^openNode: token is a number; give a string, bytes or a function/],
  [openNode, [{ ...joining, share: '/srv' }], /^openNode: share is a string; give a list of strings/],
  [openNode, [{ ...joining, name: 'a\nb' }], /^openNode: name has 1 to 253 printable/],
  [openNode, [{ ...joining, signal: 'x' }], /^openNode: signal is a string; give an AbortSignal/],
  [testbed.openManager, [{ directory: 'm' }], /listen is undefined; give a string/],
  [testbed.openNode, [], /^openNode wants an object/],
  [testbed.openNode, [{ managers: [] }], /^openNode: directory is undefined/],
  [testbed.advance, ['5'], /^advance: ms is a string; give a number/],
  [testbed.sleep, [Number.NaN], /^sleep: ms is NaN; give a number/],
  [manager.commit, ['count'], /^commit of count: decide has to return a list/],
  [manager.state, ['jobs'], /without a state "jobs"/],
  [manager.events, [{ signal: 5 }], /^events: signal is a number/],
  [manager.secrets.create, [{ name: 5, value: 'heron' }], /^secrets.create: name is a number; give a string/],
  [manager.secrets.create, [{ name: 'db' }], /^secrets.create: value is undefined/],
  [manager.secrets.create, [{ name: 'db', value: 'heron', labels: { a: 5 } }], /^secrets.create: labels is an object/],
  [manager.secrets.create, [{ name: 'db', value: 'heron', replace: 'no' }], /^secrets.create: replace is a string/],
  [manager.secrets.create, [{ name: ' db\n', value: 'heron' }], 'SECRET_NAME_INVALID'],
  [manager.secrets.remove, [], /^secrets.remove: secret is undefined; give a name or id/],
  [manager.tokens.create, [{}], /^tokens.create: role is undefined; give 'worker' or 'manager'/],
  [manager.tokens.create, [{ role: 'worker', uses: '2' }], /^tokens.create: uses is a string; give a whole number/],
  [manager.tokens.create, [{ role: 'worker', lifetimeMs: null }], /^tokens.create: lifetimeMs is null/],
  [
    manager.tokens.create,
    [{ role: 'worker', lifetimeMs: -1 }],
    /^tokens.create: lifetimeMs is a negative number; give/,
  ],
  [manager.tokens.revoke, [''], /^tokens.revoke: id is an empty string; give an id/],
  [
    manager.tokens.create,
    [{ role: 'worker', labels: { disk: 'ssd', machine: undefined } }],
    /^tokens.create: labels is an object in which "machine" is undefined; give strings/,
  ],
  [manager.nodes.evict, [{}], /^nodes.evict: id is an object; give an id/],
  [manager.tasks.create, [{ command: 'true' }], /^tasks.create: command is a string; give a list of strings/],
  [manager.tasks.create, [{ spec: cycle }], /^tasks.create: spec is a list; give JSON/],
  [
    manager.tasks.create,
    [{ spec: 1, secrets: new Map([['a', 'b']]) }],
    /^tasks.create: secrets is an object; give names/,
  ],
  [
    manager.tasks.create,
    [{ zone: 'eu', spec: 1 }, { readyWithinMs: '5s' }],
    /^tasks.create: readyWithinMs is a string/,
  ],
  [
    manager.tasks.create,
    [{ zone: 'eu', spec: 1 }, { readyWithinMs: Number.NaN }],
    /^tasks.create: readyWithinMs is NaN/,
  ],
  [manager.tasks.create, [{ zone: 'eu', spec: 1 }, { readyWithinMs: -5 }], 'NO_NODE_READY'],
  [manager.tasks.ended, [], /^tasks.ended: id is undefined; give an id/],
  [manager.tasks.remove, [{}], /^tasks.remove: id is an object; give an id/],
  [manager.tasks.ended, ['x', { lostAfterMs: 'x' }], /^tasks.ended: lostAfterMs is a string; give a number/],
  // Without this check the manager would create a key that the caller never sees.
  [manager.autolock.on, [{ unlockKey: undefined }], /^autolock.on: unlockKey is undefined/],
  [manager.tls.serverOptions, ['h2'], /^tls.serverOptions: protocols is a string; give a list/],
  [manager.tls.serve, [{}, { admit: () => true }], /^tls.serve: server has to be one of node:tls/],
  [manager.tls.serveGrpc, [{}, {}, {}], /^tls.serveGrpc: give the module/],
  [manager.tls.peerOf, [], /^tls.peerOf: connection is undefined/],
  [node.tls.agent, [{ role: 'db' }], /^tls.agent: role is another string; give 'worker' or 'manager'/],
  [node.tls.dispatcher, [{}, { role: 'worker' }], /^tls.dispatcher: give the module undici itself/],
  [node.tls.grpcChannel, [{}, { role: 'worker', target: 'db:1' }], /^tls.grpcChannel: give the module/],
  [node.run, ['work'], /^node.run: handler is a string; give a function/],
  [callManager, [{}, { path: 'status' }], /^callManager: address is undefined/],
  [callManager, [path], /^callManager: call is undefined/],
  [listFromManager, [path, { list: 'node/ls' }], /^listFromManager: filters is undefined/],
  [formatAddress, [{}], /^formatAddress: address is an object/],
  [parseAddress, [], 'ADDRESS_INVALID'],
  [etcdLog, [{}], /^etcdLog: endpoints is undefined; give a list/],
  [fileRoot, [], /^fileRoot: path is undefined; give a string/],
  [hsmRoot, [{ key: 'root' }], /^hsmRoot: library is undefined/],
  [externalRoot, [{ urls: 'https://ca.example' }], /^externalRoot: urls is a string; give a list/],
]

it('rejects an invalid argument with an error that names the argument, and changes nothing', async () => {
  const before = [manager.tokens.list().length, readdirSync(directory)]
  for (const [call, given, refusal] of calls) {
    const error: unknown = await (async () => await call(...(given as never[])))().catch((thrown: unknown) => thrown)
    expect(error).toBeInstanceOf(Error)
    if (typeof refusal === 'string') expect(error).toMatchObject({ code: refusal })
    else {
      expect(error).toBeInstanceOf(TypeError)
      expect((error as Error).message).toMatch(refusal)
    }
  }
  expect([manager.tokens.list().length, readdirSync(directory)]).toEqual(before)
  expect([manager.secrets.list(), manager.tasks.list(), existsSync(path), journal.state]).toEqual([[], [], false, 0])
})

it('the API accepts keys, tokens and addresses as bytes, or as text with surrounding whitespace', async () => {
  const unlockKey = createUnlockKey()
  const asRead = Buffer.from(` ${unlockKey}\r\n`) as never
  await journal.lock({ unlockKey: asRead })
  await manager.autolock.on({ unlockKey: asRead })
  await manager.close()
  const again = await testbed.openManager({ directory: 'manager', listen: ' 127.0.0.1:1\n', unlockKey: asRead })
  const made = await again.tokens.create({ role: 'worker' })
  const managers = [`${again.address}\n`]
  const late = await testbed.openNode({ directory: 'late', managers, token: Buffer.from(`${made.token}\n`) as never })
  expect(again.nodes.list().map(({ id }) => id)).toContain(late.id)
  // A task also ends when its function returns an invalid result.
  late.run(() => ({ exitCode: '1', message: 5 }) as never)
  const { id } = await again.tasks.create({ nodeId: late.id, spec: 1 })
  const { state, message } = await again.tasks.ended(id)
  expect([state, message]).toEqual(['failed', expect.stringMatching(/exitCode is a string/)])
})

it('rejects the second of two concurrent openManager calls for the same directory', async () => {
  const options = { directory: join(directory, 'once'), listen: '127.0.0.1:0' }
  const [first, second] = await Promise.allSettled([openManager(options), openManager(options)])
  expect(second).toMatchObject({ reason: { code: 'ALREADY_RUNNING' } })
  if (first.status === 'rejected') throw first.reason
  await first.value.close()
})

it('the methods of a closed manager reject with MANAGER_NOT_RUNNING', async () => {
  const closed = await testbed.openManager({ directory: 'closed', listen: '127.0.0.1:2', state: { count } })
  const waiting = closed.tasks.create({ spec: 1 }, { readyWithinMs: 60_000 })
  const calls = [
    () => waiting,
    () => closed.tasks.create({ spec: 1 }),
    () => closed.tasks.ended('x'),
    () => closed.tasks.output('x')[Symbol.asyncIterator]().next(),
    () => closed.secrets.create({ name: 'db', value: 'heron' }),
    () => closed.secrets.rotate('db', { unfinished: 'back' }),
    () => closed.tokens.create({ role: 'worker' }),
    () => closed.commit('count', []),
  ]
  waiting.catch(() => undefined)
  await closed.close()
  for (const call of calls) await expect(call()).rejects.toThrowCode('MANAGER_NOT_RUNNING')
})
