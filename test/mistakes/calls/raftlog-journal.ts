import { generateUnlockKey, type Journal, memoryStore, type Store } from 'leastwise/raftlog/node'
import * as stores from 'leastwise/stores'
import { expect } from 'vitest'
import { entry } from '../support/catalogue.ts'
import { SECRET } from '../support/entry.ts'
import { bytesOf, data, isSecret, newPath } from '../support/logs.ts'
import { port } from '../support/values.ts'

interface Note {
  readonly user: string
  readonly value: Uint8Array
}

const evolve = (notes: readonly string[], { user, value }: Note) => [...notes, `${user} ${isSecret(value)}`]
const STATE = { '*.state result, *.commit result, openJournal 0.evolve 0, openJournal 0.decide 0': 'state' } as const

for (const [name, newStorage] of [
  ['a directory', () => ({ directory: newPath() })],
  ['a store', () => ({ store: memoryStore() })],
] as const)
  entry(
    `a journal in ${name}`,
    async ({ raftlog, together, runsAs }) => {
      const [unlockKey, next] = [Buffer.from(generateUnlockKey()) as never, generateUnlockKey()]
      const decide = (_: readonly string[], note: Note): Note[] => {
        runsAs(note.user)
        return [note]
      }
      const previous = { initial: ['old'], evolve, version: 2, previous: { initial: ['older'], evolve } }
      const options = {
        ...newStorage(),
        initial: ['first'],
        evolve,
        decide,
        version: 3,
        previous,
        onEvent: () => runsAs(),
      }
      const journal = await raftlog.openJournal({ ...options, unlockKey })
      await together(async (user) => await journal.commit({ user, value: data }))
      await journal.append({ user: 'nobody', value: data })
      await journal.lock({ unlockKey: Buffer.from(next) as never })
      await journal.sync()
      await journal.close()
      await using again = await raftlog.openJournal({ ...options, unlockKey: [next] })
      await again.unlock().catch(() => undefined)
      return again.state
    },
    {
      reused: {
        ...STATE,
        'openJournal 0.evolve 1': 'hostsOwn',
        'openJournal.commit 0': 'compared',
        // The state begins as a copy. The host's object only serves to recognize a reset to it.
        'openJournal 0.initial': 'compared',
      },
      logged: { 'openJournal 0.evolve 1, openJournal 0.decide 1': 'hostsOwn' },
    },
  )

entry(
  'a list as a command',
  async ({ raftlog }) => {
    const decide = (_: number, amounts: readonly number[]) => amounts
    await using journal = await raftlog.openJournal({
      store: memoryStore(),
      initial: 0,
      decide,
      evolve: (sum: number, one: number) => sum + one,
    })
    const amounts = [1, 2]
    const sum = journal.commit(amounts)
    amounts.pop()
    expect(await sum).toBe(3)
  },
  { reused: { 'openJournal.commit 0, openJournal 0.decide 1': 'compared' } },
)

entry('evolve appends while the journal closes', async ({ raftlog }) => {
  const appends: unknown[] = []
  let journal: Journal<number, { readonly left: number }> | undefined
  const count = (sum: number, { left }: { readonly left: number }): number => {
    if (left > 0) appends.push(journal?.append({ left: left - 1 }))
    return sum + 1
  }
  const options = { directory: newPath(), initial: 0, evolve: count }
  journal = await raftlog.openJournal(options)
  await Promise.all([journal.append({ left: 3 }), journal.close(), ...appends])
  journal = undefined
  await using again = await raftlog.openJournal(options)
  expect(again.state).toBe(4)
})

for (const encoding of ['latin1', 'hex', 'base64'] as const)
  entry(`the error of a store quotes an unlocked record in ${encoding}`, async ({ raftlog, fails, canary }) => {
    const append: Store['append'] = async (_name, _index, record) => {
      const bytes = Buffer.from(record)
      canary(/ clear (\S{20})/.exec(bytes.toString('latin1'))![1]!)
      canary(bytes.subarray(0, 66))
      const cause = Object.assign(new Error(`read-only: ${bytes.toString(encoding)}`), { code: '25006' })
      return await Promise.reject(Object.assign(new Error('Failed query: insert', { cause }), { params: [bytes] }))
    }
    const error = await fails(
      async () => await raftlog.openJournal({ store: { ...memoryStore(), append }, initial: [], evolve }),
    )
    expect(error).toMatchObject({ code: 'STORE_FAILED', cause: { code: '25006' } })
    expect(String(error)).toContain('read-only')
  })

entry('the ready-made stores', async ({ raftlog, fails }) => {
  const store = raftlog.memoryStore()
  await store.append('ca', 0, bytesOf(8))
  await store.trim?.('ca', 0)
  await store.read('ca', 0)
  await store.read('ca', 0)
  await fails(async () => await raftlog.checkStore({ ...memoryStore(), read: async () => await Promise.resolve([]) }))

  const sent: boolean[] = []
  const refuse = (...query: unknown[]): never => {
    sent.push(query.flat().some((one) => one instanceof Uint8Array && isSecret(one)))
    throw Object.assign(new Error('read-only'), { query })
  }
  class Database {
    readonly [method: string]: unknown
  }
  const having = (...names: string[]) =>
    Object.assign(new Database(), Object.fromEntries(names.map((one) => [one, refuse]))) as never
  const options = { prefix: 'shop_', createTables: false }
  for (const ready of [
    raftlog.postgresStore(having('query', 'connect'), options),
    raftlog.mysqlStore(having('query', 'execute', 'getConnection'), options),
    raftlog.sqliteStore(having('prepare', 'exec'), options),
    raftlog.mongoStore(having('collection'), { prefix: 'shop_' }),
    raftlog.redisStore(having('sendCommand'), { prefix: 'shop_' }),
  ])
    await fails(async () => await ready.append('ca', 0, data))
  const query = (...given: unknown[]) => (String(given[0]).includes('INSERT') ? refuse(...given) : [])
  await fails(async () => await raftlog.sqliteStore(port({ query }) as never, options).append('ca', 0, data))
  expect(sent).toContain(true)
  raftlog.storeTables('postgres', { prefix: 'shop_' })
  return sent
})

entry('the store in etcd', async ({ watch, fails }) => {
  const { etcdClient, etcdStore } = watch({ etcdClient: stores.etcdClient, etcdStore: stores.etcdStore })
  // A key that cannot be used fails the first call, before any connection.
  const tls = { trustBundle: '-----BEGIN CERTIFICATE-----', certificateChain: 'none', privateKey: SECRET }
  const etcd = etcdClient({ endpoints: ['https://127.0.0.1:1'], tls })
  const store = etcdStore(etcd, { prefix: '/shop/', history: 'keep' })
  expect(await fails(async () => await store.append('ca', 0, data))).toMatchObject({ code: 'ETCD_UNTRUSTED' })
  await etcd.close()
})
