import { NODE_READER_LABEL, WORK_REPORT_LABEL } from '@leastwise/contract'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { testNodeId } from '../../../../../test/support/test-authority.ts'
import { buildDuplicatedIdentityCommands } from '../../../../packages/manager/src/nodes/approval-reason.ts'
import { createFleetLearning } from '../../../../packages/manager/src/nodes/restore/fleet-learning.ts'
import { mayKeep, prepareLostValues, selectLostValues } from '../../../../packages/manager/src/secrets/lost-values.ts'
import { followLostValues } from '../../../../packages/manager/src/server/assignments/kept-assignments.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { planRestore } from '../../../../packages/manager/src/state/incidents/incident-plans.ts'
import { createPresenceTracker } from '../../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'
import { apply, createLogScene, DAY_MS, evictMember, NOW } from './log-scene.ts'

const { clusterId, worker, other, commands, state: empty } = await createLogScene()
const id = 's'.repeat(25)
const create: ClusterCommand = {
  part: 'secrets',
  command: { type: 'create', id, name: 'db', value: Uint8Array.of(1), labels: {}, now: NOW },
}
const founded = apply(empty, create)
const restored = apply(founded, ...planRestore(founded, NOW).commands)
const held = { nodeId: other.nodeId as string, readerId: 'reader', id, name: 'db' }
const noteReader = (
  nodeId: string,
  last: number | null,
  reported: number,
  versions: readonly number[],
): ClusterCommand => {
  const holding = { last: reported, refused: 0, held: versions.map((version) => ({ version, heldAt: NOW })) }
  const reader = { secretId: id, nodeId, readerId: 'reader', first: 1, starts: 1, last, holding }
  return { part: 'grants', command: { type: 'reader-noted', reader } }
}
const revoke = (to: object): ClusterCommand => ({
  part: 'grants',
  command: { type: 'secret-revoked', secretId: id, newest: 1, ...to },
  now: NOW + 1,
})

describe('a value that a node reports', () => {
  it.each<[string, boolean, ClusterCommand[]]>([
    ['no record', true, []],
    ['a revoked reader', false, [noteReader(held.nodeId, 1, 1, [1])]],
    ['a revoked reader that has not reported its newest version', false, [noteReader(held.nodeId, 2, 1, [])]],
    ['a revoked reader that has reported its wipe', true, [noteReader(held.nodeId, 1, 1, [])]],
    ['a grant', false, [{ part: 'grants', command: { type: 'secret-granted', secretId: id, to: { zone: 'api' } } }]],
    ['a revocation for all', false, [revoke({})]],
    ['a revocation for its zone', false, [revoke({ to: { zone: 'api' } })]],
    ['a revocation for the node', false, [revoke({ to: { nodeId: held.nodeId } })]],
    ['a revocation for another zone', true, [revoke({ to: { zone: 'web' } })]],
  ])('with %s is kept: %s', (_title, isKept, changes) => {
    expect(mayKeep(apply(restored, ...changes), held)).toBe(isKept)
  })

  it('is kept if its revocation is older than the last restore', () => {
    const revoked = apply(restored, revoke({}))
    expect(mayKeep(apply(revoked, ...planRestore(revoked, NOW + 5000).commands), held)).toBe(true)
  })

  it('is not kept if its secret was removed while the node had it', () => {
    const remove: ClusterCommand = { part: 'secrets', command: { type: 'remove', id }, now: NOW }
    expect(mayKeep(apply(founded, noteReader(held.nodeId, 1, 1, [1]), remove), held)).toBe(false)
  })
})

describe('a node that has joined again', () => {
  const keeps = (state: ClusterState, formerId: string | undefined, now = NOW): boolean =>
    selectLostValues(state, { nodeId: held.nodeId, held: [held], formerId }, { startedAt: 0, now }).length > 0

  it('keeps its values if the log lacks its former id, or was restored lately', () => {
    expect([keeps(founded, testNodeId(7)), keeps(restored, worker.nodeId)]).toEqual([true, true])
    expect([keeps(founded, worker.nodeId), keeps(restored, worker.nodeId, NOW + 7 * DAY_MS)]).toEqual([false, false])
  })

  it('drops them if its former id was evicted, is duplicated, or has lost its grant', () => {
    const duplicate = buildDuplicatedIdentityCommands(restored, worker.nodeId, NOW)
    for (const changes of [[evictMember(worker)], duplicate, [noteReader(worker.nodeId, 1, 1, [1])]])
      expect(keeps(apply(restored, ...changes), worker.nodeId)).toBe(false)
  })

  it('drops them if it does not say where they are from', () => {
    expect([keeps(founded, undefined), keeps(founded, ''), keeps(restored, undefined)]).toEqual([false, true, true])
  })
})

it('a malicious worker that claims lost values raises warnings once, and gets no value and no grant', async () => {
  const store = await openStore(memoryLog())
  await store.commit(() => [...commands, create])
  const events: unknown[] = []
  const clock = { now: () => NOW, sleep: async () => await Promise.resolve() }
  const presence = createPresenceTracker(clock.now)
  const parts = { ...clock, clock, store, clusterId, presence, announce: (event: unknown) => void events.push(event) }
  const learning = createFleetLearning(parts, new AbortController().signal)
  const labels = { [NODE_READER_LABEL]: 'reader', [WORK_REPORT_LABEL]: `~ =db =\u001b[2J =guess @${id} @two @three` }
  for (let session = 0; session < 2; session += 1)
    await prepareLostValues(parts, learning, worker.nodeId, { labels })?.()
  expect(presence.fleet.held(worker.nodeId).map(({ name }) => name)).toEqual(['db', 'guess'])
  expect(events).toEqual([{ event: 'rollback-detected' }])
  // The answer is the same for a secret that exists and for one that does not.
  const changes = followLostValues(parts, presence.fleet, worker.nodeId, {})?.(store.state(), [])
  const item = { secret: { labels: {}, value: new Uint8Array() } }
  expect(changes).toMatchObject(Array.from({ length: 6 }, () => ({ action: 'update', item })))
  expect([store.state().grants.grants.size, store.state().grants.readers.size]).toEqual([0, 0])
})
