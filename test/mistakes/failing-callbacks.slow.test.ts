// A host's callback that fails prevents no eviction and no wipe.
import { PassThrough } from 'node:stream'
import { createConnectionRegistry } from 'leastwise/identity/node/parts'
import { holdEvictions, signEvictionList } from 'leastwise/identity/parts'
import { completeSet, createHold, Secret } from 'leastwise/secrets/parts'
import { describe, expect, it, vi } from 'vitest'
import { clusterId, evictionOf, HOUR_MS, manager, now, ports, trust, worker } from './support/cluster.ts'

describe.each<unknown>([new Error('failed'), undefined, 'text', Object.create(null)])(
  'after a throw of %o',
  (thrown) => {
    const fail = (): never => {
      throw thrown
    }
    const expectFailure = async (work: () => unknown) => await expect(Promise.resolve().then(work)).rejects.toBe(thrown)

    it('an eviction reaches the other followers, and is saved', async () => {
      const [save, recheck, evictions] = [vi.fn(), vi.fn(), [evictionOf(worker)]]
      const held = holdEvictions({ ...ports, clusterId, save })
      held.follow({ recheck: fail })
      held.follow({ recheck })
      const list = { clusterId, sequence: 1, base: 0, issuedAt: now, validUntil: now + HOUR_MS, evictions }
      const bytes = await signEvictionList(list, { signer: manager.key, chain: manager.chain })
      await expectFailure(async () => await held.take(bytes, trust))
      expect(recheck).toHaveBeenCalledOnce()
      expect(save).toHaveBeenCalledWith(held.view)
    })

    it('the other caches are cleared, and the other connections are closed', async () => {
      const [authorize, clear, connection] = [vi.fn(), vi.fn(), new PassThrough()]
      const registry = createConnectionRegistry({ authorize, caches: [{ clear: fail }, { clear }] })
      registry.bind({ destroyed: false, destroy: fail, once: vi.fn() }, worker.peer)
      registry.bind(connection, worker.peer)
      authorize.mockImplementation(fail)
      await expectFailure(registry.recheck)
      expect([clear.mock.calls.length, connection.destroyed, registry.size]).toEqual([1, true, 0])
    })

    it('a hold is unchanged, and wipes each value', async () => {
      const memory = [new Uint8Array(1), new Uint8Array(1)]
      const free = [...memory]
      const hold = createHold({ allocate: () => free.pop() ?? fail() })
      const setOf = (...ids: string[]) =>
        completeSet({
          secrets: ids.map((id) => ({ id, name: id, value: new Secret(Uint8Array.of(7)) })),
          tasks: [{ id: 'web', secretIds: ids }],
        })
      hold.apply(setOf('a'))
      await expectFailure(() => hold.apply(setOf('b', 'c')))
      expect([...hold.versions('web').keys()]).toEqual(['a'])
      hold.clear()
      expect(memory.map(([byte]) => byte)).toEqual([0, 0])
    })
  },
)
