import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import { expect, it, vi } from 'vitest'
import { openSecrets } from '../../../../../blocks/server/src/open-secrets.ts'
import { testStore } from '../../../../support/test-store.ts'
import { until } from '../../../../support/until.ts'
import { newKey } from '../../../storage/state/support.ts'
import { mockListWatch } from '../../../worker/mock-links.ts'

/** Opens secrets beside a mock of a CA that lists each node, so that `list` shows all stored grants. */
async function setUp(nodes: number, tasks: number) {
  const [{ store }, evicted] = [testStore(), new Set<string>()]
  let changed = (): void => undefined
  const isEvicted = vi.fn((nodeId: string) => evicted.has(nodeId))
  const follow: ListWatch['follow'] = (call) => ((changed = call), () => undefined)
  const watch = mockListWatch({ number: () => 0, isEvicted, follow, node: () => ({}) })
  const ca = { clusterId: 'c', node: async () => ({}), evictions: async () => '', [LIST_WATCH]: watch }
  const open = async () => await openSecrets({ store, unlockKey: newKey('A'), ca })
  const secrets = await open()
  await secrets.put('db', 'one')
  const grant = async (_: unknown, at: number) =>
    await secrets.grant({ taskId: `t${at}`, nodeId: `n${at % nodes}`, files: { db: 'db' } })
  await Promise.all(Array.from({ length: tasks }, grant))
  return { secrets, open, isEvicted, evicted, changed: () => changed() }
}

it('the grants of a node that was evicted while the secrets were closed are released at the next start', async () => {
  const { secrets, open, evicted } = await setUp(2, 4)
  await secrets.close()
  evicted.add('n0')
  await using again = await open()
  expect((await again.list())[0]?.users.map(({ taskId }) => taskId)).toEqual(['t1', 't3'])
})

it('the grants of many evicted nodes are released with few searches of all nodes', async () => {
  const { secrets, evicted, changed, isEvicted } = await setUp(160, 640)
  await using _secrets = secrets
  for (let at = 0; at < 150; at += 1) {
    evicted.add(`n${at}`)
    changed()
  }
  await until('the releases', async () => (await secrets.list())[0]?.users.length === 40)
  expect(isEvicted.mock.calls.length).toBeLessThan(10 * 160)
})
