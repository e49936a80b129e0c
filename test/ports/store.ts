import { createCsr } from '@leastwise/identity'
import { createNodeKey, openCa, openIdentity, type Store } from '@leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from '@leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../identity/blocks/support.ts'
import { until } from '../support/until.ts'

/** Creates empty storage. Each call of the result connects to it, as another process would. */
export type StoreSetUp = () => Promise<() => Store | Promise<Store>>

const bytes = (length: number, first = 0): Uint8Array => Uint8Array.from({ length }, (_, at) => (first + at) % 256)
const plain = async (store: Store, name: string, from: number) =>
  (await store.read(name, from)).map(({ index, record }) => [index, Buffer.from(record).toString('base64')])

/** The contract of every {@link Store}: the port itself, and the blocks on it. */
export function storeContract(name: string, setUp: StoreSetUp): void {
  describe(`store: ${name}`, () => {
    it('appends only at the next index of a name, and reads from an index in order', async () => {
      const connect = await setUp()
      const [store, other] = [await connect(), await connect()]
      expect(await store.read('a', 0)).toEqual([])
      expect(await store.append('a', 1, bytes(1))).toBe(false)
      for (let index = 0; index < 12; index += 1) expect(await store.append('a', index, bytes(300, index))).toBe(true)
      for (const index of [0, 11, 13]) expect(await other.append('a', index, bytes(1))).toBe(false)
      expect(await other.append('b', 0, bytes(3_000_000))).toBe(true)
      expect(await plain(other, 'a', 9)).toEqual(
        [9, 10, 11].map((at) => [at, Buffer.from(bytes(300, at)).toString('base64')]),
      )
      expect(await other.read('a', 12)).toEqual([])
      expect(Buffer.from(bytes(3_000_000)).equals((await store.read('b', 0))[0]!.record)).toBe(true)
    })

    it('stores one of several appends at the same index', async () => {
      const connect = await setUp()
      const stores = await Promise.all([1, 2, 3, 4].map(async () => await connect()))
      for (let index = 0; index < 20; index += 1) {
        const results = await Promise.all(stores.map(async (store, at) => await store.append('a', index, bytes(1, at))))
        expect(results.filter(Boolean)).toHaveLength(1)
        expect((await stores[0]!.read('a', index))[0]?.record[0]).toBe(results.indexOf(true))
      }
    })

    it('keeps the indexes and the other names after a trim, and refuses a trimmed index', async () => {
      const store = await (await setUp())()
      for (const each of ['a', 'b']) for (const index of [0, 1, 2]) await store.append(each, index, bytes(1))
      await store.trim?.('a', 2)
      expect((await store.read('a', 0)).at(-1)?.index).toBe(2)
      expect(await store.read('b', 0)).toHaveLength(3)
      for (const index of [0, 1, 2]) expect(await store.append('a', index, bytes(1))).toBe(false)
      expect(await store.append('a', 3, bytes(1))).toBe(true)
    })

    async function twoHosts() {
      const [connect, unlockKey] = [await setUp(), generateUnlockKey()]
      const open = async (key: string | readonly string[] = unlockKey) => {
        const store = await connect()
        const ca = closedAtEnd(await openCa({ store, unlockKey: key }))
        const tokens = closedAtEnd(await openJoinTokens({ store, unlockKey: key, trustBundle: () => ca.trustBundle }))
        return { ca, tokens, store }
      }
      const [one, two] = await Promise.all([open(), open()])
      return { one, two, open, unlockKey }
    }

    it('gives two hosts one CA, and one grant for a token with one use', async () => {
      const { one, two } = await twoHosts()
      expect([two.ca.clusterId, two.ca.trustBundle]).toEqual([one.ca.clusterId, one.ca.trustBundle])
      for (let round = 0; round < 10; round += 1) {
        const { token } = await one.tokens.create({ role: 'worker' })
        const tries = await Promise.allSettled(
          [one, two, one, two].map(async ({ tokens }) => await tokens.redeem(token)),
        )
        expect(tries.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
      }
    })

    it('loses no certificate of two hosts over several snapshots, and shows an eviction to the other host', async () => {
      const { one, two, open } = await twoHosts()
      const csr = await createCsr(createNodeKey())
      const grants = Array.from({ length: 160 }, () => newGrant())
      await Promise.all(grants.map(async (grant, at) => await (at % 2 === 0 ? one : two).ca.sign(csr, grant)))
      expect((await (await open()).ca.nodes()).map(({ nodeId }) => nodeId).toSorted()).toEqual(
        grants.map(({ nodeId }) => nodeId).toSorted(),
      )
      await one.ca.evict(grants[0]!.nodeId)
      await expect(two.ca.sign(csr, grants[0]!)).rejects.toThrowCode('NODE_EVICTED')
      const { id } = await one.tokens.create({ role: 'worker' })
      await until('the token at the other host', () => two.tokens.list().some((token) => token.id === id))
    })

    it('holds an identity, and changes the unlock key of each block in one step', async () => {
      const { one, two, open, unlockKey } = await twoHosts()
      const { store } = one
      const { token } = await one.tokens.create({ role: 'worker' })
      const me = await openIdentity({ store, unlockKey, ca: one.ca })
      await me.renewNow()
      await Promise.all([me, one.ca, one.tokens, two.ca, two.tokens].map(async (block) => await block.close()))
      const next = generateUnlockKey()
      const [changed] = await Promise.all([open([next, unlockKey]), open([next, unlockKey])])
      await (await openIdentity({ store, unlockKey: [next, unlockKey], ca: changed.ca })).close()
      await expect(openCa({ store, unlockKey })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
      await expect(openJoinTokens({ store, unlockKey, trustBundle: one.ca.trustBundle })).rejects.toThrowCode(
        'KEY_FILE_WRONG_KEY',
      )
      await expect(openIdentity({ store, unlockKey, ca: changed.ca })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
      const { ca, tokens } = await open(next)
      await ca.sign(await newCsr(), await tokens.redeem(token))
      expect(closedAtEnd(await openIdentity({ store, unlockKey: next, ca })).certificate).toBe(me.certificate)
    })
  })
}
