import { setImmediate as turn } from 'node:timers/promises'
import { systemClock } from 'leastwise/identity/node'
import { memoryLog, type SealedLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { secretVersions } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { isCollected } from '../../../../test/support/garbage.ts'
import { followSecretRotation } from '../../../packages/contract/src/operations/secret-rotation.ts'
import { createTaskMethods } from '../../../packages/contract/src/operations/tasks.ts'
import type { ManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import { createSecretRotationHandlers } from '../../../packages/manager/src/operations/secrets/rotation-operations.ts'
import { createTaskOperationHandlers } from '../../../packages/manager/src/operations/tasks/task-operations.ts'
import { buildSecretReportCommands } from '../../../packages/manager/src/secrets/take-reports.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'
import { createFileEngine } from '../../../packages/manager/src/stores/disk/file-engine.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'
import { callerOf } from '../../cluster/support/handler-caller.ts'

const numbers = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => at)

/** Tasks of one node with one secret. */
async function storeWith(tasks: number): Promise<ClusterStore> {
  const store = await openStore(memoryLog())
  await store.commit(() => [createSecretWithId('s1', 'db'), ...numbers(tasks).flatMap((at) => runTask(`t${at}`, 's1'))])
  return store
}

describe('a cluster with many tasks', () => {
  it('the end of a task wakes only the callers that wait for that task', async () => {
    const count = 100
    const store = await storeWith(count)
    let looks = 0
    const watched: ClusterStore = {
      ...store,
      follow: (concerned, { name, look }) =>
        store.follow(concerned, {
          name,
          look: (after, before, iterator) => {
            looks += 1
            return look(after, before, iterator)
          },
        }),
    }
    const tasks = createTaskMethods(callerOf(createTaskOperationHandlers({ store: watched, ...systemClock } as never)))
    const waiting = numbers(count).map(async (at) => (await tasks.ended(`t${at}`)).state)
    for (const at of numbers(count)) {
      const facts = { id: `t${at}`, nodeId: nodeId(1), exitCode: 0, message: '', now: 1 }
      await store.commit(() => [{ part: 'tasks', command: { type: 'report', state: 'complete', ...facts } }])
      await turn()
    }
    expect(new Set(await Promise.all(waiting))).toEqual(new Set(['complete']))
    expect(looks).toBeLessThanOrEqual(3 * count)
  })

  it('the progress of a secret rotation is not recomputed for every task report', async () => {
    const count = 300
    const store = await storeWith(count)
    const next: ClusterCommand = {
      part: 'secrets',
      command: { type: 'update', id: 's1', value: new Uint8Array(1), next: true, now: 1 },
    }
    const { secrets } = await store.commit(() => [next])
    const version = secretVersions(secrets, 's1')[0]!.valueVersion
    const context = { store, ...systemClock } as never
    const progress = callerOf(createSecretRotationHandlers(context)).follow(followSecretRotation, { secret: 'db' })
    const following = (async () => {
      let looks = 0
      for await (const now of progress) {
        looks += 1
        if (now?.waitsFor.length === 0) break
      }
      return looks
    })()
    for (const at of numbers(count)) {
      const report = { taskId: `t${at}`, secretId: 's1', version, state: 'held', at: 1, reason: '' } as const
      await store.commit((state) => buildSecretReportCommands(state, nodeId(1), [report], 1))
      await turn()
    }
    expect(await following).toBeLessThan(count / 2)
  })
})

it('concurrent erase calls are batched into few data key rotations, and the last rotation starts after the last call', async () => {
  const log = memoryLog()
  const began: number[] = []
  let asked = 0
  const counted = Object.create(log, {
    rotateDek: {
      value: async (options: Parameters<SealedLog['rotateDek']>[0]) => {
        began.push(asked)
        await log.rotateDek(options)
      },
    },
  }) as SealedLog
  const store = await storeWith(1)
  const engine = createFileEngine(counted, {} as ManagerKeys)
  const erase = async (): Promise<void> => {
    asked += 1
    await engine.erase({ snapshot: store.snapshot })
  }
  await Promise.all(numbers(20).map(erase))
  await erase()
  // The last one began after everybody had asked.
  expect(began.at(-1)).toBe(21)
  expect(began.length).toBeLessThanOrEqual(3)
})

it('the removal of a secret keeps no earlier state of the cluster in memory', async () => {
  const store = await storeWith(0)
  const earlier = new WeakRef(store.state())
  await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id: 's1' } }])
  expect(await isCollected(earlier)).toBe(true)
})
