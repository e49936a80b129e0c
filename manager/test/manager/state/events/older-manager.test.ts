import { expect, it, onTestFinished } from 'vitest'
import { STATE_PARTS } from '../../../../packages/manager/src/state/all-parts.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../../packages/manager/src/state/cluster-decider.ts'
import type {
  ClusterCommand,
  ClusterEvent,
  ClusterState,
} from '../../../../packages/manager/src/state/cluster-state.ts'
import { EVENT_GENERATION } from '../../../../packages/manager/src/state/events/event-generation.ts'
import { createSecretWithId, nodeId, runTask } from '../../../cluster/support/cluster-support.ts'

const after = (state: ClusterState, ...commands: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, commands).reduce(evolveCluster, state)
const announced = (id: string, address: string): ClusterCommand => ({
  part: 'managers',
  command: { type: 'announce', nodeId: id, address },
})
/** The entry of a manager of release 0.1, as it is loaded. */
const older: ClusterEvent = {
  part: 'managers',
  event: { type: 'manager-announced', nodeId: nodeId(2), address: '10.0.0.2:4242', reads: 1 },
}
const update: ClusterCommand = {
  part: 'secrets',
  command: { type: 'update', id: 's1', value: new Uint8Array([7]), now: 1 },
}

const listed = evolveCluster(
  after(emptyCluster, announced(nodeId(1), '10.0.0.1:4242'), createSecretWithId('s1', 'db')),
  older,
)

/** Lets the update of a secret need the generation of this release, as a new kind of event does. */
function requireNewestGeneration(generation: number | (() => number)): void {
  const kind = STATE_PARTS.secrets.kinds['value-updated']
  Object.assign(kind, { generation })
  onTestFinished(() => void Reflect.deleteProperty(kind, 'generation'))
}

it('the stored entry of a manager of release 0.1 blocks no change, also after a snapshot', () => {
  const loaded = [...snapshotEventsOf(listed)].reduce(evolveCluster, emptyCluster)
  for (const state of [listed, loaded]) {
    const parts = decideCluster(state, [update, ...runTask('t1', 's1', nodeId(3), 1)]).map(({ part }) => part)
    expect(parts).toEqual(expect.arrayContaining(['secrets', 'tasks', 'receipts']))
    expect(after(state, announced(nodeId(2), '10.0.0.2:4242')).managers.get(nodeId(2))?.reads).toBe(EVENT_GENERATION)
  }
})

it.each([EVENT_GENERATION, () => EVENT_GENERATION])(
  'an event of a new generation is refused until the manager that cannot read it is updated or removed (%#)',
  (generation) => {
    requireNewestGeneration(generation)
    expect(() => decideCluster(listed, [update])).toThrowCode('MANAGER_TOO_OLD')
    expect(() => decideCluster(listed, [update])).toThrow(`${nodeId(2)} at 10.0.0.2:4242`)
    const gone: ClusterCommand = { part: 'managers', command: { type: 'withdraw', nodeId: nodeId(2) } }
    for (const command of [announced(nodeId(2), '10.0.0.2:4242'), gone])
      expect(decideCluster(after(listed, command), [update])[0]).toMatchObject({ event: { type: 'value-updated' } })
  },
)
