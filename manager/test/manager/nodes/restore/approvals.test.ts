import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { testNodeId } from '../../../../../test/support/test-authority.ts'
import { buildPinCommands, findPinnedKey, pinKey } from '../../../../packages/manager/src/ca/issuing/pinned-key.ts'
import { toWaitingRequest } from '../../../../packages/manager/src/nodes/restore/waiting-nodes.ts'
import { createWaitingHandlers } from '../../../../packages/manager/src/operations/nodes/waiting-operations.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { createPresenceTracker } from '../../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { apply, createLogScene, DAY_MS, NOW } from './log-scene.ts'

const { ca, other, state: founded } = await createLogScene()

function storeOf(first: ClusterState) {
  let state = first
  return {
    state: () => state,
    commit: async (decide: (latest: ClusterState) => readonly ClusterCommand[]) =>
      await Promise.resolve((state = apply(state, ...decide(state)))),
  }
}

describe('the approval of a waiting node', () => {
  function openHandlers(state: ClusterState) {
    const [store, presence] = [storeOf(state), createPresenceTracker(() => NOW)]
    const context = { store, presence, now: () => NOW, issuing: { issueOrRetry: vi.fn() } }
    const [, approval] = createWaitingHandlers(context as never)
    const approve = async (input: object): Promise<unknown> => await approval?.run(input as never, {} as never)
    const addLostNode = async (number: number): Promise<string> => {
      const { nodeId, role, certificate, csr } = await ca.issue({ nodeId: testNodeId(number), lifetimeMs: 30 * DAY_MS })
      const shown = { leaf: certificate, issuers: [], peer: { nodeId, role } as never }
      presence.fleet.addWaiting(toWaitingRequest({ state, presence, now: NOW }, shown, csr.pem)!, () => true)
      return nodeId
    }
    return { store, approve, addLostNode }
  }

  it('needs a beginning of the id that only one node has', async () => {
    const { store, approve, addLostNode } = openHandlers(founded)
    const [id] = [await addLostNode(7), await addLostNode(8)]
    await expect(approve({ id: id.slice(0, -1) })).rejects.toThrow('several ids')
    expect(store.state()).toBe(founded)
    expect(await approve({ id })).toEqual({ id, until: null })
  })

  it('is refused for another zone than the given one', async () => {
    const { nodeId: id, certificate } = other
    const claim = {
      type: 'claim-recovery',
      nodeId: id,
      serial: certificate.serial,
      now: certificate.notAfter + 1,
    } as const
    const { approve, addLostNode } = openHandlers(apply(founded, { part: 'recoveries', command: claim }))
    await expect(approve({ id, zone: 'web' })).rejects.toThrow('is in the zone api')
    await expect(approve({ id: await addLostNode(7), zone: 'web' })).rejects.toThrow('has no zone')
    expect(await approve({ id, zone: 'api' })).toEqual({ id, until: NOW + DAY_MS })
  })
})

it('a pin that release 0.6 has stored only in the key file holds, and is copied into the log', async () => {
  const privateKey = exportPrivateKey(createNodeKey())
  const withPin = (pin: Uint8Array | null) =>
    ({ identity: () => ({ privateKey }), companion: (name: string) => (name === 'pinned-key' ? pin : null) }) as never
  const fingerprint = await pinKey(withPin(null), storeOf(founded))
  const keys = withPin(Buffer.from(fingerprint, 'hex'))
  expect(findPinnedKey(withPin(null), founded)).toBeNull()
  expect(findPinnedKey(keys, founded)).not.toBeNull()
  expect(buildPinCommands(keys, founded)).toMatchObject([{ command: { subject: `pinned ${fingerprint}` } }])
})

it('replicas pin their key in the log', async () => {
  const privateKey = exportPrivateKey(createNodeKey())
  const keys = { identity: () => ({ privateKey }), shared: {} } as never
  expect(await pinKey(keys, storeOf(founded))).toMatch(/^[\da-f]{64}$/)
})
