import { setImmediate } from 'node:timers/promises'
import { memoryLog } from 'leastwise/raftlog'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { followAssignmentSets } from '../../../../packages/manager/src/server/assignments/assignment-sets.ts'
import type { ClusterCommand } from '../../../../packages/manager/src/state/cluster-state.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'
import { nodeId } from '../../../cluster/support/cluster-support.ts'

const NODE = nodeId(1)
const FUNCTION = { command: [], spec: '1' }

const run = (id: string, work: object = FUNCTION): ClusterCommand => ({
  part: 'tasks',
  command: { type: 'run', id, nodeId: NODE, command: ['true'], secrets: [], now: 0, ...work },
})
const end = (id: string, state: 'complete' | 'failed' = 'complete'): ClusterCommand => ({
  part: 'tasks',
  command: { type: 'report', id, nodeId: NODE, state, exitCode: 0, message: '', now: 0 },
})

/** Follows the assignments of a node that has these tasks. */
async function nodeWith(...tasks: readonly ClusterCommand[]) {
  const store = await openStore(memoryLog())
  await store.commit(() => tasks)
  const iterator = followAssignmentSets(store, NODE)
  await iterator.next()
  const sets: string[][] = []
  void (async () => {
    for await (const { changes } of iterator)
      sets.push(
        changes.map(({ action, item }) => `${action} ${'task' in item ? item.task.id : 'id' in item ? item.id : ''}`),
      )
  })()
  /** Returns the sets that were sent since the last call. */
  const sent = async (): Promise<string[][]> => {
    for (let turn = 0; turn < 3; turn += 1) await setImmediate()
    return sets.splice(0)
  }
  const commit = async (...commands: readonly ClusterCommand[]): Promise<string[][]> => {
    await store.commit(() => commands)
    return await sent()
  }
  return { iterator, commit, sent }
}

describe('the removal of a completed function', () => {
  beforeEach(() => vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
  afterEach(() => vi.useRealTimers())

  it('leaves with the next set', async () => {
    const { commit } = await nodeWith(run('a'))
    expect(await commit(end('a'))).toEqual([])
    expect(await commit(run('b'))).toEqual([['update b', 'remove a']])
    expect(vi.getTimerCount()).toBe(0)
  })

  it('leaves alone after a quarter of a second', async () => {
    const { commit, sent } = await nodeWith(run('a'), run('b'))
    await commit(end('a'))
    vi.advanceTimersByTime(249)
    expect(await commit(end('b'))).toEqual([])
    vi.advanceTimersByTime(1)
    expect(await sent()).toEqual([['remove a', 'remove b']])
  })

  it('waits together with at most 15 others', async () => {
    const ids = Array.from({ length: 16 }, (_, at) => `t${at}`)
    const { commit } = await nodeWith(run('last'), ...ids.map((id) => run(id)))
    expect(await commit(...ids.map((id) => end(id)))).toEqual([])
    expect((await commit(end('last')))[0]).toHaveLength(17)
  })

  it('leaves no timer behind when the stream ends', async () => {
    const { commit, iterator } = await nodeWith(run('a'))
    await commit(end('a'))
    expect(vi.getTimerCount()).toBe(1)
    await iterator.return?.()
    expect(vi.getTimerCount()).toBe(0)
  })

  it.each([
    ['a removed function', FUNCTION, { part: 'tasks', command: { type: 'remove', id: 'b' } } as const],
    ['a failed function', FUNCTION, end('b', 'failed')],
    ['a completed program', {}, end('b')],
    ['a completed copy of a service', { ...FUNCTION, service: 'web', slot: 1 }, end('b')],
  ])('does not delay the removal of %s', async (_, work, command) => {
    const { commit } = await nodeWith(run('a'), run('b', work))
    await commit(end('a'))
    expect(await commit(command)).toEqual([['remove a', 'remove b']])
  })
})
