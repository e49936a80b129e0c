import { expect, it } from 'vitest'
import { listCompromiseRecoverySteps } from '../../../packages/manager/src/operations/reach/blast-radius.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

const START = Date.UTC(2026, 11, 1)
const END = START + 20
const after = (state: ClusterState, ...orders: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, orders).reduce(evolveCluster, state)
const update = (text: string, now: number): ClusterCommand => ({
  part: 'secrets',
  command: { type: 'update', id: 's1', value: Buffer.from(text), now },
})
const rollback = (to: number): ClusterCommand => ({
  part: 'secrets',
  command: { type: 'rollback', id: 's1', to, now: END + 20 },
})
const ended: ClusterCommand = {
  part: 'tasks',
  command: { type: 'report', id: 't1', nodeId: nodeId(1), state: 'complete', exitCode: 0, message: '', now: END },
}
const stolen = (state: ClusterState): readonly string[] =>
  listCompromiseRecoverySteps(state, nodeId(1), { locked: false, now: END }).map(({ id }) => id)

it('blastRadius lists each secret whose current value was ever sent to the stolen node', () => {
  const first = after(emptyCluster, createSecretWithId('s1', 'db'), ...runTask('t1', 's1'))
  const silent = after(first, update('two', START + 10), ended)
  expect(stolen(silent)).toEqual(['db'])
  const changed = after(silent, update('three', END + 10))
  expect(stolen(changed)).toEqual([])
  expect([1, 2].map((to) => stolen(after(changed, rollback(to))))).toEqual([['db'], ['db']])
})
