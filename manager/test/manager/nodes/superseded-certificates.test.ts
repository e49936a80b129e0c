import { type MembershipCommand, type PeerIdentity, parseClusterId, parseNodeId } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createPeerAuthorization } from '../../../packages/manager/src/nodes/peer-authorization.ts'
import { watchMembership } from '../../../packages/manager/src/nodes/watch-membership.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

/** A manager's view of its members, with connections that are nothing but their peers. */
async function start() {
  const clock = manualClock(Date.now())
  const now = clock.now()
  const store = await openStore(memoryLog())
  const { orders } = await createNewCluster(now)
  await store.commit(() => orders)
  const members = () => store.state().membership
  const commit = async (command: MembershipCommand): Promise<void> => {
    await store.commit(() => [{ part: 'membership', command, now }])
    await clock.advance(0)
  }
  const clusterId = parseClusterId(createId(systemRandom))
  const standing = createPeerAuthorization(clusterId, members)
  const open = new Set<PeerIdentity>()
  const recheck = (): number => {
    for (const peer of open)
      try {
        standing.authorizeConnection(peer)
      } catch {
        open.delete(peer)
      }
    return 0
  }
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  const { beginGrace } = standing
  void watchMembership({ store, nodeId: 'self', recheck, beginGrace, sleep: clock.sleep, signal: stop.signal })

  const certify = async (nodeId: PeerIdentity['nodeId'], csr: string): Promise<PeerIdentity> => {
    const serial = `1${Buffer.from(systemRandom.bytes(8)).toString('hex')}1`
    const shown = { serial, notAfter: now + 86_400_000, fingerprint: serial }
    const { roleEpoch } = nodeOf(members(), nodeId)!
    await commit({ type: 'record-certificate', nodeId, csr, certificate: serial, roleEpoch, ...shown })
    return { nodeId, clusterId, role: 'worker', notBefore: now, ...shown }
  }
  /** Admits a node, and connects it. */
  const join = async (): Promise<PeerIdentity> => {
    const nodeId = parseNodeId(createId(systemRandom))
    const request = { role: 'worker', csr: 'first', publicKeyHash: nodeId, availability: 'active' } as const
    await commit({ type: 'admit', nodeId, ...request, now })
    const peer = await certify(nodeId, 'first')
    standing.arrived(peer)
    open.add(peer)
    return peer
  }
  /** The node gets its next certificate and uses it. */
  const renew = async ({ nodeId }: PeerIdentity, exposed = false): Promise<void> => {
    await commit({ type: 'renew', nodeId, csr: 'next', publicKeyHash: 'next' })
    await commit({ type: 'use-certificate', nodeId, certificate: await certify(nodeId, 'next'), exposed })
  }
  return { clock, now, members, standing, open, commit, join, renew }
}

describe("a connection that uses a node's previous certificate", () => {
  it("the connection is closed 30 seconds after the node's renewal, regardless of other nodes", async () => {
    const { clock, now, open, commit, join, renew } = await start()
    const [early, late, evicted] = [await join(), await join(), await join()]
    await renew(early)
    await clock.advance(25_000)
    await renew(late)
    await commit({ type: 'evict', nodeId: evicted.nodeId, reason: 'test', now })
    expect([...open]).toEqual([early, late])
    await clock.advance(5000)
    expect([...open]).toEqual([late])
    await clock.advance(24_999)
    expect([...open]).toEqual([late])
    await clock.advance(1)
    expect([...open]).toEqual([])
  })

  it("the connection is closed immediately if the node is evicted, the node's role changes, or the node's old key is revoked", async () => {
    const { now, open, commit, join, renew } = await start()
    const [evicted, promoted, exposed] = [await join(), await join(), await join()]
    await renew(evicted)
    await renew(promoted)
    expect(open.size).toBe(3)
    await commit({ type: 'evict', nodeId: evicted.nodeId, reason: 'test', now })
    expect([...open]).toEqual([promoted, exposed])
    await commit({ type: 'set-role', nodeId: promoted.nodeId, role: 'manager', now })
    expect([...open]).toEqual([exposed])
    await renew(exposed, true)
    expect([...open]).toEqual([])
  })

  it('after a role change, the connection that carried the renewal request stays open for 30 more seconds', async () => {
    const { clock, now, standing, open, commit, join, renew } = await start()
    const renewing = { ...(await join()) }
    await commit({ type: 'set-role', nodeId: renewing.nodeId, role: 'manager', now })
    expect(standing.arrived(renewing)).toBe(true)
    open.add(renewing)
    await renew(renewing)
    const tooLate = { ...renewing }
    expect(standing.arrived(tooLate)).toBe(false)
    open.add(tooLate)
    await commit({ type: 'evict', nodeId: (await join()).nodeId, reason: 'test', now })
    expect([...open]).toEqual([renewing])
    await clock.advance(30_000)
    expect([...open]).toEqual([])
  })

  it("a server gracefully closes the connection if it was opened before the node's renewal, and refuses it if it was opened later", async () => {
    const { members, standing, join, renew } = await start()
    const former = await join()
    const before = members()
    await renew(former)
    const [inHandshake, later] = [{ ...former }, { ...former }]
    standing.noteMember(inHandshake, before)
    standing.noteMember(later, members())
    expect([standing.judgeOpen(former), standing.judgeOpen(inHandshake)]).toEqual(['superseded', 'superseded'])
    expect(() => standing.judgeOpen(later)).toThrowCode('PEER_UNKNOWN')
    expect(() => {
      standing.authorize(former)
    }).toThrowCode('PEER_UNKNOWN')
  })
})
