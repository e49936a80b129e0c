import { readFileSync } from 'node:fs'
import { parseNodeId, parseZone } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import type { AssignmentSet } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { NODE_READER_ID_PREFIX } from '../../../packages/contract/src/secrets/grantee.ts'
import {
  answerSecretRequest,
  prepareStaleNodeReaderCleanup,
} from '../../../packages/manager/src/secrets/node-readers.ts'
import { buildSecretReportCommands } from '../../../packages/manager/src/secrets/take-reports.ts'
import { followAssignmentSets } from '../../../packages/manager/src/server/assignments/assignment-sets.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { activeNodeReadersOf, findGrant } from '../../../packages/manager/src/state/parts/secrets/grant-book.ts'
import { encodeClusterSnapshot, openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecretWithId, nodeId } from '../../cluster/support/cluster-support.ts'

const NOW = 1_800_000_000_000
const READER = `${NODE_READER_ID_PREFIX}one`
const ZONE = { zone: parseZone('agents') }
const GRANT: ClusterCommand = { part: 'grants', command: { type: 'secret-granted', secretId: 's1', to: ZONE } }
const REVOKE: ClusterCommand = {
  part: 'grants',
  command: { type: 'secret-revoked', secretId: 's1', to: ZONE, newest: 1 },
}

/** A store with the secret `db`, which is granted to a zone of this many nodes. */
async function zoneOf(count: number) {
  const store = await openStore(memoryLog())
  const ids = Array.from({ length: count }, (_, at) => parseNodeId(nodeId(at + 1)))
  const admit = (id: (typeof ids)[number]): ClusterCommand => ({
    part: 'membership',
    command: { type: 'admit', nodeId: id, role: 'worker', csr: id, publicKeyHash: id, now: NOW, ...ZONE },
  })
  await store.commit(() => [createSecretWithId('s1', 'db'), GRANT, ...ids.map(admit)])
  const parts = { store, now: () => NOW }
  const ask = async (id: string, names = ['db']) => await answerSecretRequest(parts, id, { readerId: READER, names })
  const firstSet = async (id: string): Promise<AssignmentSet['changes']> => {
    for await (const { changes } of followAssignmentSets(store, id)) return changes
    throw new Error('the stream has ended')
  }
  return { store, parts, ids, ask, firstSet }
}

describe('nodes that read a granted secret', () => {
  it('the secret value is sent only to the node process that requested the value, and not to a later process of the same node', async () => {
    const { parts, ask, firstSet } = await zoneOf(2)
    expect(await ask(nodeId(1), ['db', 'missing', 'no name'])).toEqual(['', 'SECRET_NOT_GRANTED', 'SECRET_NOT_GRANTED'])
    expect(await ask(nodeId(3))).toEqual(['SECRET_NOT_GRANTED'])
    expect(await firstSet(nodeId(1))).toMatchObject([{ item: { secret: { id: `${READER}.s1`, name: 'db' } } }])
    expect(await firstSet(nodeId(2))).toEqual([])
    expect(prepareStaleNodeReaderCleanup(parts, nodeId(1), READER)).toBeNull()
    // A Docker engine names no reader.
    await prepareStaleNodeReaderCleanup(parts, nodeId(1), undefined)?.()
    expect(await firstSet(nodeId(1))).toEqual([])
  })

  it("ignores a node's report about another node, or about a version that does not exist", async () => {
    const { store, ask } = await zoneOf(2)
    await ask(nodeId(1))
    const id = `${READER}.s1`
    const report = { taskId: id, secretId: id, version: 1, state: 'taken', at: 1, reason: '' } as const
    expect(buildSecretReportCommands(store.state(), nodeId(2), [report], NOW)).toEqual([])
    expect(buildSecretReportCommands(store.state(), nodeId(1), [{ ...report, version: 2 }], NOW)).toEqual([])
    expect(buildSecretReportCommands(store.state(), nodeId(1), [report, report], NOW)).toHaveLength(2)
  })

  it('the records of which nodes have read a secret are kept in snapshots, count toward storedBytes, and are deleted with the secret', async () => {
    const { store, ask } = await zoneOf(2)
    const before = store.state().storedBytes
    await Promise.all([ask(nodeId(1)), ask(nodeId(2))])
    const state = store.state()
    const stored = [...snapshotEventsOf(state)].filter(({ part }) => part === 'grants')
    expect(state.storedBytes - before).toBeGreaterThan(encodePlainData(stored).length)
    const restored = decodeClusterSnapshot((await encodeClusterSnapshot(state, 1n, 1n)).data)
    expect([restored.grants, restored.storedBytes]).toEqual([state.grants, state.storedBytes])
    await store.commit((latest) => buildEvictionCommands(latest, nodeId(1), 'removed', NOW))
    expect(activeNodeReadersOf(store.state().grants, 's1')).toMatchObject([{ nodeId: nodeId(2) }])
    const { grants, storedBytes } = await store.commit(() => [
      REVOKE,
      { part: 'secrets', command: { type: 'remove', id: 's1' } },
    ])
    expect([storedBytes, ...Object.values<{ readonly size: number }>({ ...grants }).map(({ size }) => size)]).toEqual([
      0, 0, 0, 0, 0, 0,
    ])
  })

  it('reads grants from log entries and snapshots of release 0.3', () => {
    const file = new URL('../../vectors/cluster/grants.json', import.meta.url)
    const stored = JSON.parse(readFileSync(file, 'utf8')) as { entries: readonly string[]; snapshot: string }
    const replayed = stored.entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)
    for (const { grants } of [replayed, decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
      expect(findGrant(grants, 's1', ZONE)).toEqual({ secretId: 's1', to: ZONE })
      expect(findGrant(grants, 's2', ZONE)).toBeNull()
      expect(findGrant(grants, 's1', { nodeId: nodeId(2) })).toBeNull()
      expect(activeNodeReadersOf(grants, 's1')).toMatchObject([{ nodeId: nodeId(1), readerId: READER, first: 1 }])
      expect(activeNodeReadersOf(grants, 's2')).toEqual([])
    }
  })

  it('revoking a grant writes one small entry to the state log, even for a zone of 2,000 nodes', async () => {
    const { store, ids, ask } = await zoneOf(2000)
    await Promise.all(ids.map(async (id) => await ask(id)))
    expect(activeNodeReadersOf(store.state().grants, 's1')).toHaveLength(2000)
    const events = decideCluster(store.state(), [REVOKE])
    expect(encodePlainData(events).length).toBeLessThan(200)
    expect(activeNodeReadersOf(events.reduce(evolveCluster, store.state()).grants, 's1')).toEqual([])
  })
})
