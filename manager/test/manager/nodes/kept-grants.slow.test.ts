import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { emptyCluster, snapshotEventsOf } from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { buildExpireKeptGrantsCommands } from '../../../packages/manager/src/state/secrets/kept-grants.ts'
import { BUILDS, clusterWith, HOUR_MS, MINUTE_MS } from '../../cluster/support/join-rule-rig.ts'

const NAMES = ['db', 'mail', 'shop']

/** A node of a join rule that has a grant of each secret. */
async function openGrantedNode() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const cluster = await clusterWith(bed, BUILDS)
  const node = await cluster.open('a')
  const first = node.id
  for (const name of NAMES) {
    await cluster.manager.secrets.create({ name, value: name })
    await cluster.manager.secrets.grant(name, { nodeId: first })
  }
  /** Resolves when the managers have removed the node, with a function that connects the node again. */
  const cutOff = async (): Promise<() => void> => {
    const connect = bed.disconnect(node)
    await bed.advance(12 * MINUTE_MS)
    expect(cluster.workers()).toEqual([])
    return connect
  }
  const rejoined = async (): Promise<void> => {
    for (let step = 0; step < 120 && node.id === first; step += 1) await bed.advance(5000).then(() => pause(50))
    expect(node.id).not.toBe(first)
  }
  const granted = () => NAMES.filter((name) => (cluster.manager.secrets.inspect(name).grants ?? []).length > 0)
  return { ...cluster, bed, node, first, cutOff, rejoined, granted }
}

describe('the grants of a node of a join rule', () => {
  it('go to its successor, unless they were revoked, and not to another worker of the same subject', async () => {
    const { manager, node, first, open, cutOff, rejoined, granted } = await openGrantedNode()
    const connect = await cutOff()
    await manager.secrets.revoke('mail', { nodeId: first })
    await manager.secrets.revoke('shop')
    await open('other')
    expect(granted()).toEqual([])
    connect()
    await rejoined()
    expect([granted(), String(await node.secrets.get('db'))]).toEqual([['db'], 'db'])
  })

  it('go to a successor that replaces the node after an outage of the manager', async () => {
    const { bed, manager, openManager, node, rejoined } = await openGrantedNode()
    await manager.close()
    await bed.advance(3 * HOUR_MS)
    await openManager()
    await rejoined()
    expect(String(await node.secrets.get('db'))).toBe('db')
  })

  it('end with their rule', async () => {
    const { manager, cutOff, rejoined, granted } = await openGrantedNode()
    const connect = await cutOff()
    await manager.joinRules.remove('builds')
    await manager.joinRules.create(BUILDS)
    connect()
    await rejoined()
    expect(granted()).toEqual([])
  })

  it('end if an operator removes the node', async () => {
    const { manager, node, first, open, granted } = await openGrantedNode()
    await manager.nodes.evict(first)
    await node.closed
    await open('a')
    expect(granted()).toEqual([])
  })

  it('are read from a stored entry and from a snapshot, and expire', () => {
    const file = new URL('../../vectors/cluster/kept-grants.json', import.meta.url)
    const { entry } = JSON.parse(readFileSync(file, 'utf8')) as { readonly entry: string }
    const replayed = applyEntry(emptyCluster, Buffer.from(entry)).state
    const state = decodeClusterSnapshot(encodePlainData([...snapshotEventsOf(replayed)]))
    expect(buildExpireKeptGrantsCommands(state, 1_800_604_799_999)).toEqual([])
    expect(buildExpireKeptGrantsCommands(state, 1_800_604_800_000)).toMatchObject([
      { command: { kept: { secretIds: [] } } },
    ])
  })
})
