import * as fc from 'fast-check'
import { EtcdLogError } from 'leastwise/raftlog-etcd'
import { listSecrets, SecretsError, secretByName } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import type { ClusterStore } from '../../../packages/manager/src/state/store.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { createSecret, mintToken } from '../../cluster/support/cluster-support.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

const names = (state: ClusterState): readonly string[] => listSecrets(state.secrets).map(({ name }) => name)

const ends = new AbortController()

interface Managers {
  readonly stores: readonly ClusterStore[]
  readonly logs: readonly Awaited<ReturnType<ReturnType<typeof testCluster>['create']>>[]
  readonly failures: unknown[]
}

/** Managers of one cluster, each with a handle and a store of its own. */
async function managers(count: number, cluster: ReturnType<typeof testCluster> = testCluster()): Promise<Managers> {
  const first = await cluster.create('m1')
  const logs = [first]
  for (let number = 2; number <= count; number += 1) {
    const id = `m${number}`
    const { key } = cluster.parts(id).member
    await first.membership.admit({ id, publicKey: key.publicKey })
    logs.push(await cluster.open(id))
  }
  const failures: unknown[] = []
  const stores = await Promise.all(
    logs.map(
      async (log) =>
        await openSharedStore(log, {
          signal: ends.signal,
          fail: (error) => {
            failures.push(error)
          },
        }),
    ),
  )
  return { stores, logs, failures }
}

const at = <T>(list: readonly T[], index: number): T => {
  const found = list[index]
  if (found === undefined) throw new Error(`there is no ${index}`)
  return found
}

describe('the state store that several managers share', () => {
  it('each manager sees the commits of the other managers', async () => {
    const { stores } = await managers(3)
    await at(stores, 0).commit(() => [createSecret('a')])
    await at(stores, 1).commit(() => [createSecret('b'), mintToken()])
    const last = await at(stores, 2).commit(() => [createSecret('c')])
    expect(names(last)).toEqual(['a', 'b', 'c'])
    await at(stores, 0).commit(() => [])
    expect(at(stores, 0).state()).toEqual(last)
  })

  it('a commit is computed again from the newest state if another manager has committed first', async () => {
    const { stores, logs } = await managers(2)
    const [one, two] = [at(stores, 0), at(stores, 1)]
    await one.commit(() => [createSecret('taken')])
    // Both want the same name; a manager that slept may have seen neither.
    const seen: string[][] = []
    const plan = (state: ClusterState) => {
      seen.push([...names(state)])
      return secretByName(state.secrets, 'wanted') === null ? [createSecret('wanted')] : []
    }
    const made = await Promise.all([one.commit(plan), two.commit(plan), one.commit(plan), two.commit(plan)])
    for (const state of made) expect(names(state).filter((name) => name === 'wanted')).toEqual(['wanted'])
    expect(seen.some((list) => list.includes('wanted'))).toBe(true)
    expect(at(logs, 0).lastIndex).toBe(2n)
  })

  it("a manager validates a change against the newest state, including other managers' commits", async () => {
    const { stores } = await managers(2)
    const [one, two] = [at(stores, 0), at(stores, 1)]
    await one.commit(() => [createSecret('a')])
    await expect(two.commit(() => [createSecret('a')])).rejects.toBeInstanceOf(SecretsError)
    await two.commit(() => [createSecret('b')])
    await expect(one.commit(() => [createSecret('b')])).rejects.toThrowCode('SECRET_EXISTS')
  })

  it('writes the events of one commit as one log entry, and writes nothing for a refused commit', async () => {
    const { stores, logs } = await managers(1)
    const store = at(stores, 0)
    await store.commit(() => [createSecret('a'), createSecret('b')])
    expect(at(logs, 0).lastIndex).toBe(1n)
    const both = [store.commit(() => [createSecret('a')]), store.commit(() => [createSecret('c')])]
    const [refused, done] = await Promise.allSettled(both)
    expect([refused?.status, done?.status]).toEqual(['rejected', 'fulfilled'])
    expect(names(store.state())).toEqual(['a', 'b', 'c'])
    expect(at(logs, 0).lastIndex).toBe(2n)
  })

  it('splits a batch that is too large for one append, and refuses a single commit that is too large', async () => {
    const { stores } = await managers(1)
    const store = at(stores, 0)
    const large = new Uint8Array(400_000)
    const made = ['a', 'b', 'c', 'd', 'e'].map(async (name) => await store.commit(() => [createSecret(name, large)]))
    const huge = store.commit(() => ['f', 'g', 'h'].map((name) => createSecret(name, large)))
    const small = store.commit(() => [createSecret('small')])
    await expect(huge).rejects.toThrowCode('ENTRY_TOO_LARGE')
    await Promise.all([...made, small])
    expect(names(store.state())).toEqual(['a', 'b', 'c', 'd', 'e', 'small'])
  })

  it('loads a snapshot and the log entries that follow the snapshot', async () => {
    const cluster = testCluster()
    const { stores, logs } = await managers(2, cluster)
    const [store, log] = [at(stores, 0), at(logs, 0)]
    for (const name of ['a', 'b', 'c']) await store.commit(() => [createSecret(name)])
    const kept = await store.snapshot(3n)
    await log.saveSnapshot(kept)
    await log.compact(kept.index)
    await store.commit(() => [createSecret('d')])
    const again = await openSharedStore(await cluster.open('m2'), { signal: ends.signal, fail: () => undefined })
    expect(again.state()).toEqual(store.state())
    expect(names(again.state())).toEqual(['a', 'b', 'c', 'd'])
  })

  it('a manager that was removed from the shared log reports the removal, and can no longer commit', async () => {
    const { stores, logs, failures } = await managers(2)
    const [one, two] = [at(stores, 0), at(stores, 1)]
    await one.commit(() => [createSecret('a')])
    await at(logs, 0).membership.remove('m2', { snapshot: one.snapshot })
    await one.commit(() => [createSecret('b')])
    await expect(two.commit(() => [createSecret('c')])).rejects.toBeInstanceOf(EtcdLogError)
    await expect(two.commit(() => [createSecret('d')])).rejects.toThrowCode('MEMBER_UNKNOWN')
    expect(failures).toHaveLength(1)
    expect(names(one.state())).toEqual(['a', 'b'])
  })

  it('a commit with a revocation resolves only after the manager has saved its own position in the shared log', async () => {
    const log = await testCluster().create('m1')
    const kept: bigint[] = []
    let isFull = false
    let open = (): void => undefined
    const gate = new Promise<void>((resolve) => {
      open = resolve
    })
    const remember = async (): Promise<void> => {
      const { index } = log.head
      await gate
      if (isFull) throw new Error('the disk is full')
      kept.push(index)
    }
    const store = await openSharedStore(log, { signal: ends.signal, fail: () => undefined, remember })
    const made = await store.commit(() => [createSecret('a')])
    expect(kept).toEqual([])
    const id = secretByName(made.secrets, 'a')?.id ?? ''
    const removing = store.commit(() => [{ part: 'secrets', command: { type: 'remove', id } }])
    let isDone = false
    void removing.then(() => {
      isDone = true
    })
    // The log has it, and whoever asked is not told yet.
    for await (const state of store.watch({ signal: ends.signal })) if (names(state).length === 0) break
    expect({ isDone, last: log.lastIndex }).toEqual({ isDone: false, last: 2n })
    open()
    await removing
    expect(kept).toEqual([2n])
    isFull = true
    const state = await store.commit(() => [createSecret('b')])
    const other = secretByName(state.secrets, 'b')?.id ?? ''
    const refused = store.commit(() => [{ part: 'secrets', command: { type: 'remove', id: other } }])
    await expect(refused).rejects.toThrow('the disk is full')
    // It is in the log. Who asks again is not told that all is well before it is remembered, too.
    const again = (): Promise<unknown> => store.commit(() => [])
    await expect(again()).rejects.toThrow('the disk is full')
    isFull = false
    await again()
    expect(kept).toEqual([2n, 4n])
  })

  it('after any sequence of commits, the state of every manager equals the state from a replay of the shared log', async () => {
    const step = fc.record({
      manager: fc.nat(2),
      name: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
      together: fc.boolean(),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 16 }), async (steps) => {
        const cluster = testCluster()
        const { stores } = await managers(3, cluster)
        const running: Promise<unknown>[] = []
        const accepted: string[] = []
        for (const { manager, name, together } of steps) {
          const one = at(stores, manager)
            .commit(() => [createSecret(name)])
            .then(
              () => {
                accepted.push(name)
              },
              (error: unknown) => {
                expect(error).toBeInstanceOf(SecretsError)
              },
            )
          running.push(one)
          if (!together) await one
        }
        await Promise.all(running)
        const states = await Promise.all(stores.map(async (store) => await store.commit(() => [])))
        const again = await openSharedStore(await cluster.open('m3'), { signal: ends.signal, fail: () => undefined })
        for (const state of states) expect(state).toEqual(again.state())
        // Each name was given once, and to exactly one of those who asked for it.
        expect(accepted.toSorted()).toEqual([...names(again.state())].toSorted())
        expect(new Set(accepted).size).toBe(accepted.length)
      }),
      { numRuns: 25 },
    )
  })
})
