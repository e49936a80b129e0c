import { readFileSync } from 'node:fs'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { systemDigest, systemRandom } from 'leastwise/identity/node'
import { signEvictionList } from 'leastwise/identity/parts'
import { hashTokenSecret } from 'leastwise/tokens/parts'
import { describe, expect, it } from 'vitest'
import { createTokenSecret } from '../../../../../packages/tokens/src/token-secret.ts'
import { type TestNode, testClusterId, testNodeId } from '../../../../../test/support/test-authority.ts'
import { checkNotBlocked, isSuspended } from '../../../../packages/manager/src/nodes/approval-reason.ts'
import { chooseAction, readRemovalReports } from '../../../../packages/manager/src/nodes/restore/judge-lists.ts'
import {
  buildLostNodeRemovalCommands,
  mayBeLostNode,
} from '../../../../packages/manager/src/nodes/restore/lost-node-removal.ts'
import {
  buildReportCommands,
  mayStoreReport,
} from '../../../../packages/manager/src/nodes/restore/reported-removals.ts'
import { buildMarkCleanupCommands } from '../../../../packages/manager/src/nodes/restore/suspension.ts'
import {
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../../packages/manager/src/state/cluster-decider.ts'
import type {
  ClusterCommand,
  ClusterEvent,
  ClusterState,
} from '../../../../packages/manager/src/state/cluster-state.ts'
import { planRestore } from '../../../../packages/manager/src/state/incidents/incident-plans.ts'
import { lostCertificatesEndOf } from '../../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { createPresenceTracker } from '../../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { evictionSequenceAfterRestore } from '../../../../packages/manager/src/state/restores/last-restore.ts'
import { decodeMark, encodeMark } from '../../../../packages/manager/src/state/restores/mark-codec.ts'
import { buildReportMarks, suspensionTimeOf } from '../../../../packages/manager/src/state/restores/restore-marks.ts'
import {
  buildMarkCommands,
  listMarks,
  markTimeOf,
} from '../../../../packages/manager/src/state/restores/stored-marks.ts'
import { MAX_STORED_BYTES } from '../../../../packages/manager/src/state/stored-size.ts'
import { apply, createLogScene, DAY_MS, evictCertificate, evictMember, NOW } from './log-scene.ts'

const { ca, clusterId, manager, worker, other, state: founded } = await createLogScene()
const unrecorded = await ca.issue({ role: 'manager', nodeId: testNodeId(9) })
const [LOST_FROM, LOST_UNTIL, STARTED] = [NOW - 60_000, NOW - 30_000, NOW - 20_000]
const restored = apply(
  founded,
  ...buildMarkCommands(founded, { kind: 'lost from' }, LOST_FROM),
  ...planRestore(founded, LOST_UNTIL).commands,
)
const viewOf = (state: ClusterState) => ({
  state,
  clusterId,
  starts: { hasMissed: (at: number) => at < STARTED },
  now: NOW,
})

describe('the action for a reported removal', () => {
  const certain = { isRecorded: true, isFromMember: false, isOwn: true }
  const [byMember, foreign] = [{ isRecorded: false, isFromMember: true }, { isOwn: false }]
  it.each([
    ['the first lost second', {}, LOST_FROM - 999, 'evict'],
    ['the last lost moment', {}, LOST_UNTIL, 'evict'],
    ['an unrecorded signer and a stranger', { isRecorded: false }, LOST_UNTIL, 'name'],
    ['an unrecorded signer and a member', byMember, LOST_UNTIL, 'suspend'],
    ['a foreign list within the lost time', foreign, LOST_UNTIL, 'suspend'],
    ['a time before the lost one', {}, LOST_FROM - 1000, 'suspend'],
    ['a time between the restore and the start', {}, LOST_UNTIL + 1, 'suspend'],
    ['a foreign list outside the lost time', foreign, LOST_UNTIL + 1, 'name'],
    ['a time at which the manager ran', {}, NOW + 1000, 'watch'],
    ["a time ahead of the manager's clock", {}, NOW + 1001, 'suspend'],
    ['such a time from an unrecorded signer', byMember, NOW + 1001, 'watch'],
  ])('with %s', (_title, evidence, at, action) => {
    expect(chooseAction(viewOf(restored), { ...certain, ...evidence }, at)).toBe(action)
  })

  it('is never an eviction after a detected rollback', () => {
    const detected = apply(founded, ...planRestore(founded, LOST_UNTIL, false).commands)
    expect(chooseAction(viewOf(detected), certain, LOST_UNTIL)).toBe('suspend')
  })
})

describe('a signed list', () => {
  const sign = async ({ privateKey, certificate }: TestNode, head = {}) => {
    const eviction = {
      kind: 'node',
      nodeId: worker.nodeId,
      reason: 'privilege-withdrawn',
      at: LOST_UNTIL,
      until: NOW + DAY_MS,
    } as const
    const content = { clusterId, sequence: 1, base: 0, issuedAt: NOW, validUntil: NOW, evictions: [eviction], ...head }
    return await signEvictionList(content, { signer: openSigner(privateKey), chain: [certificate] })
  }
  const read = async (list: Uint8Array, state = restored) =>
    (await readRemovalReports(viewOf(state), list, true))?.map(({ action }) => action) ?? null

  it('counts if a manager of this cluster has signed it', async () => {
    expect([await read(await sign(manager)), await read(await sign(unrecorded))]).toEqual([['evict'], ['suspend']])
  })

  it('is refused from a worker, for another cluster, and with a changed signature', async () => {
    const changed = await sign(manager)
    changed[changed.length - 1]! ^= 1
    for (const list of [await sign(other), await sign(manager, { clusterId: testClusterId(2) }), changed])
      expect(await read(list)).toBe(null)
  })

  it('says nothing if its signer was evicted, by id or by certificate', async () => {
    for (const [signer, command] of [
      [manager, evictCertificate(manager.certificate.serial)],
      [unrecorded, evictMember(unrecorded)],
    ] as const)
      expect(await read(await sign(signer), apply(restored, command))).toEqual([])
  })

  it('is foreign if its number has a restore that this log never had', async () => {
    const again = apply(restored, ...planRestore(restored, LOST_UNTIL + 5000).commands)
    const readFrom = async (restoredAt: number) => {
      const list = await sign(manager, { sequence: evictionSequenceAfterRestore(restoredAt) + 1 })
      return await read(list, again)
    }
    expect([await readFrom(LOST_UNTIL), await readFrom(LOST_UNTIL - 5000)]).toEqual([['evict'], ['suspend']])
  })
})

describe('a stored report', () => {
  const report = (state: ClusterState, nodeId: string, action: 'evict' | 'name' | 'suspend', now = NOW) =>
    buildReportCommands(state, [{ nodeId, at: LOST_UNTIL, action }], now)
  const suspended = apply(restored, ...report(restored, worker.nodeId, 'suspend'))
  const approve: ClusterCommand = { part: 'recoveries', command: { type: 'forget-recovery', nodeId: worker.nodeId } }

  it('suspends with a message of its own, and can still evict', () => {
    expect(() => checkNotBlocked(suspended, worker.nodeId)).toThrow(/is suspended/)
    expect(report(suspended, worker.nodeId, 'evict')).toContainEqual(expect.objectContaining({ part: 'membership' }))
  })

  it('does not undo an approval, also after its marks were pruned', () => {
    const approved = apply(suspended, approve)
    const later = NOW + 100 * DAY_MS
    const pruned = apply(approved, ...buildMarkCleanupCommands(approved, later))
    expect(suspensionTimeOf(pruned, worker.nodeId)).toBe(0)
    for (const state of [approved, pruned])
      for (const action of ['evict', 'suspend', 'name'] as const)
        expect(report(state, worker.nodeId, action, later)).toEqual([])
  })

  it('only names a manager', () => {
    expect(report(restored, manager.nodeId, 'evict')).toEqual(buildReportMarks(restored, manager.nodeId, NOW))
  })

  it('is written although the log is full', () => {
    const full = { ...founded, storedBytes: MAX_STORED_BYTES }
    const again = apply(full, ...planRestore(full, LOST_UNTIL).commands)
    expect(isSuspended(apply(again, ...report(again, worker.nodeId, 'suspend')), worker.nodeId)).toBe(true)
  })

  it('is limited for unknown ids, and needs managers that read marks', () => {
    const withMarks = (size: number) => ({ ...restored, restoreChecks: { ...restored.restoreChecks, size } })
    const may = (size: number, id: string) => mayStoreReport(withMarks(size), id)
    expect([may(19_999, testNodeId(7)), may(20_000, testNodeId(7)), may(20_000, worker.nodeId)]).toEqual([
      true,
      false,
      true,
    ])
  })
})

describe("an operator's removal of an id that the log lacks", () => {
  const [id, later] = [testNodeId(7), LOST_UNTIL + 7 * DAY_MS]
  const secretHash = hashTokenSecret(createTokenSecret(systemRandom), systemDigest)
  const mint = {
    type: 'mint',
    id: 't'.repeat(25),
    secretHash,
    role: 'worker',
    maxUses: 1,
    ttlMs: null,
    now: LOST_FROM,
  }
  const withToken = apply(restored, { part: 'tokens', command: mint as never })
  const remove = (state: ClusterState, now = later, unstored: readonly string[] = []) => {
    const presence = createPresenceTracker(() => STARTED)
    presence.fleet.addRemoved(unstored)
    return buildLostNodeRemovalCommands(state, presence, { id, force: false, now }).map(({ part }) => part)
  }

  it('revokes the tokens for one use without force only while the warning restored lasts', () => {
    expect(remove(withToken, later - 1)).toEqual(['tokens', 'audit', 'membership'])
    expect(() => remove(withToken)).toThrowCode('NOT_FOUND')
    expect(remove(restored)).toEqual(['membership'])
  })

  it('needs no force if nodes have reported that removal', () => {
    const reportAs = (action: 'evict' | 'name') =>
      apply(
        withToken,
        ...buildReportCommands(withToken, [{ nodeId: id, at: LOST_UNTIL, action, sparesTokens: true }], NOW),
      )
    for (const parts of [remove(reportAs('evict')), remove(reportAs('name')), remove(withToken, later, [id])])
      expect(parts).toContain('tokens')
  })

  it('takes only a whole id, until each lost certificate has ended', () => {
    const may = (given: string, now = later) => mayBeLostNode(restored, { id: given, force: false, now })
    const end = lostCertificatesEndOf(restored)
    expect([may(id, end), may(id, end + 1)]).toEqual([true, false])
    expect([may(id), may(id.slice(1)), may(worker.nodeId), may(id, NOW + 400 * DAY_MS)]).toEqual([
      true,
      false,
      false,
      false,
    ])
    expect(mayBeLostNode(apply(restored, evictMember({ nodeId: id })), { id, force: true, now: later })).toBe(false)
  })
})

describe('the marks that release 0.7 stored', () => {
  const file = new URL('../../../vectors/cluster/restore-marks.json', import.meta.url)
  const { entries } = JSON.parse(readFileSync(file, 'utf8')) as { readonly entries: readonly string[] }
  const events = entries.flatMap((entry) => JSON.parse(entry) as ClusterEvent[])
  const subjectsOf = (state: ClusterState) =>
    [...snapshotEventsOf(state)].flatMap((one) => (one.part === 'restoreChecks' ? one.event.subject : [])).sort()

  it('are pruned alike in any order, and free their space', () => {
    const [forward, backward] = [events, events.toReversed()].map((all) => all.reduce(evolveCluster, emptyCluster))
    const kept = [
      'dismissed',
      'lost from',
      'lost until',
      'pinned 0a1b',
      'pruned',
      'reported n2',
      'revoked db zone api',
      'suspended n2',
    ]
    expect([subjectsOf(forward!), subjectsOf(backward!)]).toEqual([kept, kept])
    expect([forward!.storedBytes, backward!.storedBytes]).toEqual([8 * 192, 8 * 192])
  })

  it('are still written by a clock that is behind the pruned ones', () => {
    const state = events.reduce(evolveCluster, emptyCluster)
    const mark = { kind: 'removed', secretId: 's3' } as const
    expect(markTimeOf(apply(state, ...buildMarkCommands(state, mark, 5)), mark)).toBeGreaterThan(0)
  })

  it('are written again with the same bytes', () => {
    const subjects = events.flatMap((one) => (one.part === 'restoreChecks' ? one.event.subject : []))
    for (const subject of [...subjects, 'node n1', 'service web'])
      expect(encodeMark(decodeMark(subject)!)).toBe(subject)
    expect(decodeMark('revoked db zone api')).toEqual({ kind: 'revoked', name: 'db', from: 'zone api' })
  })

  it('keep a subject of a later release, which no list shows', () => {
    const event = { type: 'restore-checked', subject: 'later n1', at: 1 } as const
    const state = evolveCluster(emptyCluster, { part: 'restoreChecks', event })
    expect([subjectsOf(state), listMarks(state)]).toEqual([['later n1'], []])
  })
})
