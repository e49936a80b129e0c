import { memoryLog } from 'leastwise/raftlog'
import { expect, it } from 'vitest'
import { listNodes } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { DEFAULT_ROTATION_POLICY } from '../../../../blocks/membership/src/rotation/policy.ts'
import { shouldDrainOldRootConnections } from '../../../packages/manager/src/ca/root/exposed-root.ts'
import { startRootRotation } from '../../../packages/manager/src/ca/root/start-rotation.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { requireFoundedAuthority } from '../../../packages/manager/src/state/founded-cluster.ts'
import { planRetirement } from '../../../packages/manager/src/state/incidents/incident-plans.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

type Step = 'finish' | 'planned' | 'remove a manager' | 'unplanned'

it.each<[readonly Step[], boolean]>([
  [['planned', 'finish'], true],
  [['unplanned', 'finish'], false],
  [['planned', 'remove a manager', 'finish'], false],
  [['remove a manager', 'planned', 'finish'], false],
  [['unplanned', 'planned', 'finish'], false],
  [['planned', 'finish', 'remove a manager'], false],
  [['planned', 'finish', 'unplanned'], false],
  [['planned', 'finish', 'planned'], true],
  [['unplanned', 'finish', 'planned'], false],
  [['unplanned', 'finish', 'planned', 'finish'], true],
])('after the root rotation steps %j, shouldDrainOldRootConnections returns %s', async (steps, drains) => {
  const now = Date.now()
  const store = await openStore(memoryLog())
  const { orders } = await createNewCluster(now)
  await store.commit(() => orders)
  const parts = { store, rootSigner: null, now: () => now, signal: new AbortController().signal }
  for (const step of steps)
    if (step === 'finish')
      await store.commit(() => [
        { part: 'authority', command: { type: 'begin-reissue', now } },
        { part: 'authority', command: { type: 'finish-rotation', members: [], now } },
      ])
    else if (step === 'remove a manager')
      await store.commit(
        (state) => planRetirement(state, listNodes(state.membership)[0]!.nodeId, now, { isLogShared: true }).commands,
      )
    // A plan that release 0.2.0 has stored lacks `drains`.
    else
      await startRootRotation(
        null,
        { ...DEFAULT_ROTATION_POLICY, ...(step === 'planned' ? { drains: true } : {}) },
        parts,
      )
  expect(shouldDrainOldRootConnections(requireFoundedAuthority(store.state()))).toBe(drains)
})
