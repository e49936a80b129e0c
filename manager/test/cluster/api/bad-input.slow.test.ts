import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, openJournal, openManager, openNode, runWithSecrets } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { callManager, formatAddress, listFromManager, parseAddress } from 'leastwise/operator'
import { externalRoot, fileRoot, hsmRoot } from 'leastwise/root'
import { createTestbed } from 'leastwise/testing'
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
  [
    runWithSecrets,
    [undefined, program],
    /^runWithSecrets: secrets must be strings or bytes by names.*, but is undefined/,
  ],
  [runWithSecrets, [new Map([['db', 'heron']]), program], /^runWithSecrets: secrets must be strings.*, but is a Map/],
  [runWithSecrets, [{ db: 5 }, program], /^runWithSecrets: secrets must be str.*, but is an object/],
  [runWithSecrets, [{ db: 'heron' }, ['']], /^runWithSecrets: command has to be a list/],
  [runWithSecrets, [{ db: 'heron' }, ['sh', 5]], /^runWithSecrets: command has to be a list/],
  [runWithSecrets, [{ db: 'heron' }, program, { cwd: 5 }], /^runWithSecrets: cwd must be .*, but is a number/],
  [
    runWithSecrets,
    [{ db: 'heron' }, program, { signal: {} }],
    /^runWithSecrets: signal must be an Abort.*, but is an object/,
  ],
  [openManager, [{ directory: path }], /^openManager: listen is undefined; give a string/],
  [openManager, [{ ...there, listen: '127.0.0.1' }], 'ADDRESS_INVALID'],
  [openManager, [{ ...there, state: 'count' }], /^openManager: state must be an object.*, but is a string/],
  [openManager, [{ ...there, onEvent: {} }], /^openManager: onEvent must be a function.*, but is an object/],
  [openManager, [{ ...there, token }], /^openManager: managers is missing/],
  [openManager, [{ ...there, managers: [], token }], /^openManager: managers is missing/],
  [openManager, [{ ...there, issueFrom: 'Root' }], /^openManager: issueFrom must be 'root' or.*, but is a string/],
  [openManager, [{ ...there, root: { path } }], /^openManager: give as root what fileRoot/],
  [openManager, [{ ...there, log: {} }], /^openManager: give as log/],
  [openManager, [{ ...there, ownCa: {} }], /^ownCa of openManager: certificates must be .*, but is undefined/],
  [openManager, [{ ...there, unlockKey: 'SWMKEY-1-short' }], 'UNLOCK_KEY_MALFORMED'],
  [openNode, [{ ...joining, managers: 'db' }], /^openNode: managers has to be an array/],
  [openNode, [{ ...joining, token: 5 }], /^openNode: token must be a string, bytes or a function.*, but is a number/],
  [openNode, [{ ...joining, share: '/srv' }], /^openNode: share must be a list of strings.*, but is a string/],
  [openNode, [{ ...joining, name: 'a\nb' }], /^openNode: name has 1 to 253 printable/],
  [openNode, [{ ...joining, signal: 'x' }], /^openNode: signal must be an AbortSignal.*, but is a string/],
  [testbed.openManager, [{ directory: 'm' }], /listen is undefined; give a string/],
  [testbed.openNode, [], /^openNode: the options must be an object/],
  [testbed.openNode, [{ managers: [] }], /^openNode: directory must be .*, but is undefined/],
  [testbed.advance, ['5'], /^advance: ms must be a number.*, but is a string/],
  [testbed.sleep, [Number.NaN], /^sleep: ms must be a number.*, but is NaN/],
  [manager.commit, ['count'], /^commit of count: decide has to return a list/],
  [manager.state, ['jobs'], /without a state "jobs"/],
  [manager.events, [{ signal: 5 }], /^events: signal must be .*, but is a number/],
  [manager.secrets.create, [{ name: 5, value: 'heron' }], /^secrets.create: name must be a string.*, but is a number/],
  [manager.secrets.create, [{ name: 'db' }], /^secrets.create: value must be .*, but is undefined/],
  [
    manager.secrets.create,
    [{ name: 'db', value: 'heron', labels: { a: 5 } }],
    /^secrets.create: labels must be .*, but is an object/,
  ],
  [
    manager.secrets.create,
    [{ name: 'db', value: 'heron', replace: 'no' }],
    /^secrets.create: replace must be .*, but is a string/,
  ],
  [manager.secrets.create, [{ name: ' db\n', value: 'heron' }], 'SECRET_NAME_INVALID'],
  [manager.secrets.remove, [], /^secrets.remove: secret must be a name or id.*, but is undefined/],
  [manager.tokens.create, [{}], /^tokens.create: role must be 'worker' or 'manager'.*, but is undefined/],
  [
    manager.tokens.create,
    [{ role: 'worker', uses: '2' }],
    /^tokens.create: uses must be a whole number.*, but is a string/,
  ],
  [manager.tokens.create, [{ role: 'worker', lifetimeMs: null }], /^tokens.create: lifetimeMs must be .*, but is null/],
  [
    manager.tokens.create,
    [{ role: 'worker', lifetimeMs: -1 }],
    /^tokens.create: lifetimeMs must be .*, but is a negative number/,
  ],
  [manager.tokens.revoke, [''], /^tokens.revoke: id must be an id.*, but is an empty string/],
  [
    manager.tokens.create,
    [{ role: 'worker', labels: { disk: 'ssd', machine: undefined } }],
    /^tokens.create: labels must be strings.*, but is an object/,
  ],
  [manager.nodes.evict, [{}], /^nodes.evict: id must be an id.*, but is an object/],
  [manager.tasks.create, [{ command: 'true' }], /^tasks.create: command must be a list of strings.*, but is a string/],
  [manager.tasks.create, [{ spec: cycle }], /^tasks.create: spec must be JSON.*, but is an array/],
  [
    manager.tasks.create,
    [{ spec: 1, secrets: new Map([['a', 'b']]) }],
    /^tasks.create: secrets must be names.*, but is a Map/,
  ],
  [
    manager.tasks.create,
    [{ zone: 'eu', spec: 1 }, { readyWithinMs: '5s' }],
    /^tasks.create: readyWithinMs must be .*, but is a string/,
  ],
  [
    manager.tasks.create,
    [{ zone: 'eu', spec: 1 }, { readyWithinMs: Number.NaN }],
    /^tasks.create: readyWithinMs must be .*, but is NaN/,
  ],
  [manager.tasks.create, [{ zone: 'eu', spec: 1 }, { readyWithinMs: -5 }], 'NO_NODE_READY'],
  [manager.tasks.ended, [], /^tasks.ended: id must be an id.*, but is undefined/],
  [manager.tasks.remove, [{}], /^tasks.remove: id must be an id.*, but is an object/],
  [manager.tasks.ended, ['x', { lostAfterMs: 'x' }], /^tasks.ended: lostAfterMs must be a number.*, but is a string/],
  // Without this check the manager would create a key that the caller never sees.
  [manager.autolock.on, [{ unlockKey: undefined }], /^autolock.on: unlockKey must be .*, but is undefined/],
  [manager.tls.serverOptions, ['h2'], /^tls.serverOptions: protocols must be a list.*, but is a string/],
  [manager.tls.serve, [{}, { admit: () => true }], /^tls.serve: server has to be one of node:tls/],
  [manager.tls.serveGrpc, [{}, {}, {}], /^tls.serveGrpc: give the module/],
  [manager.tls.peerOf, [], /^tls.peerOf: connection must be .*, but is undefined/],
  [node.tls.agent, [{ role: 'db' }], /^tls.agent: role must be 'worker' or 'manager'.*, but is a string/],
  [node.tls.dispatcher, [{}, { role: 'worker' }], /^tls.dispatcher: give the module undici itself/],
  [node.tls.grpcChannel, [{}, { role: 'worker', target: 'db:1' }], /^tls.grpcChannel: give the module/],
  [node.run, ['work'], /^node.run: handler must be a function.*, but is a string/],
  [callManager, [{}, { path: 'status' }], /^callManager: address must be .*, but is undefined/],
  [callManager, [path], /^callManager: call must be .*, but is undefined/],
  [listFromManager, [path, { list: 'node/ls' }], /^listFromManager: filters must be .*, but is undefined/],
  [formatAddress, [{}], /^formatAddress: address must be .*, but is an object/],
  [parseAddress, [], 'ADDRESS_INVALID'],
  [etcdLog, [{}], /^etcdLog: endpoints must be a list.*, but is undefined/],
  [fileRoot, [], /^fileRoot: path must be a string.*, but is undefined/],
  [hsmRoot, [{ key: 'root' }], /^hsmRoot: library must be .*, but is undefined/],
  [externalRoot, [{ urls: 'https://ca.example' }], /^externalRoot: urls must be a list.*, but is a string/],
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
  expect([state, message]).toEqual(['failed', expect.stringMatching(/exitCode must be a whole number/)])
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
