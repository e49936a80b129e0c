import { randomBytes } from 'node:crypto'
import { createCsr } from 'leastwise/identity'
import { checkStore, createNodeKey, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../blocks/machine/support.ts'
import { until } from '../support/until.ts'

/** Creates empty storage. Each call of the result connects to it, as another process would. */
export type StoreSetUp = () => Promise<() => Store | Promise<Store>>

/** The contract of every {@link Store}: the port itself, and the blocks on it. */
export function storeContract(name: string, setUp: StoreSetUp, largestRecordBytes = 3_000_000): void {
  describe(`store: ${name}`, () => {
    it(`passes checkStore, and keeps a record of ${largestRecordBytes} bytes`, async () => {
      const connect = await setUp()
      await checkStore(connect)
      const [store, record] = [await connect(), randomBytes(largestRecordBytes)]
      expect(await store.append('large', 0, record)).toBe(true)
      expect(record.equals((await store.read('large', 0))[0]!.record)).toBe(true)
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
