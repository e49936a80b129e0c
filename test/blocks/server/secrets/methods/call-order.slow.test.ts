import { setImmediate } from 'node:timers/promises'
import { errorCodeOf } from '@leastwise/base'
import { memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { closedAtEnd } from '../../../machine/support.ts'
import { addNode } from '../../../worker/support.ts'

const outcomes = async (...calls: readonly Promise<unknown>[]) =>
  (await Promise.allSettled(calls)).map((one) => (one.status === 'fulfilled' ? 'ok' : errorCodeOf(one.reason)))

async function start(where: { directory: string } | { store: ReturnType<typeof memoryStore> }) {
  const ca = closedAtEnd(await openCa({ store: memoryStore() }))
  const [peer, firstKey] = [await addNode(ca, 'pay'), generateUnlockKey()]
  const open = async (unlockKey = firstKey) => closedAtEnd(await openSecrets({ ...where, unlockKey, ca }))
  const secrets = await open()
  const put = async (name: string, value = '1') => await secrets.put(name, value, { zones: ['pay'] })
  const grant = async (taskId: string, nodeId = peer.nodeId) =>
    await secrets.grant({ taskId, nodeId, files: { a: 'a' } })
  const listed = async (from = secrets) =>
    (await from.list()).map(({ name, users }) => [name, ...users.map(({ taskId }) => taskId)].join(' '))
  await put('a')
  return { secrets, open, put, grant, listed, read: async () => String(await secrets.read(peer, 'a')) }
}

describe.each([
  ['a directory', () => ({ directory: tempDir() })],
  ['a store', () => ({ store: memoryStore() })],
])('calls that are made at once, in %s', (_name, where) => {
  it('keep a secret that is put after its removal, and remove one that is put before', async () => {
    const { secrets, put, read, listed } = await start(where())
    await Promise.all([secrets.remove('a'), put('a', '2'), put('b'), secrets.remove('b')])
    expect([await read(), await listed()]).toEqual(['2', ['a']])
  })

  it('release a task after its grant, and grant it after its release', async () => {
    const { secrets, grant, listed } = await start(where())
    await Promise.all([grant('one'), secrets.release('one'), secrets.release('two'), grant('two')])
    expect(await listed()).toEqual(['a two'])
  })

  it('refuse the later of a grant and a removal, and go on after a refusal', async () => {
    const { secrets, grant } = await start(where())
    const { remove, release } = secrets
    expect(
      await outcomes(grant('x', 'x'.repeat(25)), grant('one'), remove('a'), release('one'), remove('a'), grant('two')),
    ).toEqual(['NODE_UNKNOWN', 'ok', 'SECRET_IN_USE', 'ok', 'ok', 'SECRET_UNKNOWN'])
  })

  it('read the changes before them', async () => {
    const { put, grant, read, listed } = await start(where())
    const results = await Promise.all([grant('one'), put('a', '2'), read(), listed()])
    expect(results.slice(2)).toEqual(['2', ['a one']])
  })

  it('are stored before a later close, with the key of a lock', async () => {
    const { secrets, open, put, grant, listed } = await start(where())
    const unlockKey = generateUnlockKey()
    const before = [put('b'), secrets.remove('b'), secrets.lock({ unlockKey }), grant('one'), put('c'), secrets.close()]
    expect(await outcomes(...before, put('d'), secrets.remove('c'), grant('two'))).toEqual([
      ...before.map(() => 'ok'),
      ...Array<string>(3).fill('ALREADY_CLOSED'),
    ])
    expect(await listed(await open(unlockKey))).toEqual(['a one', 'c'])
  })

  it('revoke a token that is created before a rotation', async () => {
    const { trustBundle } = closedAtEnd(await openCa({ store: memoryStore() }))
    const tokens = closedAtEnd(await openJoinTokens({ ...where(), trustBundle }))
    const [first, second] = await Promise.all([tokens.create({ role: 'worker' }), tokens.rotate({ role: 'worker' })])
    expect(await outcomes(tokens.redeem(first.token), tokens.redeem(second.token))).toEqual(['TOKEN_REVOKED', 'ok'])
  })
})

it('50 removals share two rewrites at most, also with a put after each', async () => {
  const inner = memoryStore()
  // As in a database, a call takes a turn of the event loop.
  const trim = vi.fn(async (name: string, before: number) => {
    await setImmediate()
    await inner.trim?.(name, before)
  })
  const { secrets, put, listed } = await start({ store: { ...inner, trim } })
  const names = Array.from({ length: 50 }, (_, at) => `key-${at}`)
  await Promise.all(names.map(async (name) => await put(name)))
  trim.mockClear()
  await Promise.all(names.flatMap((name) => [secrets.remove(name), put(name, '2')]))
  expect([1, 2]).toContain(trim.mock.calls.length)
  expect(await listed()).toHaveLength(51)
})
