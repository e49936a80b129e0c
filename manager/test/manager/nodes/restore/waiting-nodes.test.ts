import { OLDER_VERSION_REASON } from '@leastwise/contract'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { addKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, systemDigest } from 'leastwise/identity/node'
import { memoryLog } from 'leastwise/raftlog'
import type { SecretReport } from 'leastwise/swarm'
import { describe, expect, it, vi } from 'vitest'
import { signRecovery } from '../../../../../blocks/membership/src/recovery/recovery-statement.ts'
import { type TestNode, testNodeId } from '../../../../../test/support/test-authority.ts'
import { buildDuplicatedIdentityCommands } from '../../../../packages/manager/src/nodes/approval-reason.ts'
import { withRollbackDetection } from '../../../../packages/manager/src/nodes/detect-rollback.ts'
import { createRecoveryPort } from '../../../../packages/manager/src/nodes/recovering.ts'
import { createFleetLearning } from '../../../../packages/manager/src/nodes/restore/fleet-learning.ts'
import {
  buildReadmissionCommands,
  createWaitingCheck,
  listWaitingAfterRestore,
  toWaitingRequest,
} from '../../../../packages/manager/src/nodes/restore/waiting-nodes.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { createPresenceTracker } from '../../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'
import { apply, createLogScene, DAY_MS, evictCertificate, evictInList, evictMember, NOW } from './log-scene.ts'

const { ca, clusterId, manager, worker, commands, state: founded } = await createLogScene()
const joined = await ca.issue({ nodeId: testNodeId(7), lifetimeMs: 30 * DAY_MS })
const renewed = await ca.issue({ nodeId: worker.nodeId, lifetimeMs: 30 * DAY_MS, now: NOW - 60_000 })
const viewOf = (state: ClusterState, now = NOW) => ({ state, presence: createPresenceTracker(() => NOW), now })
const requestOf = ({ nodeId, role, certificate, csr }: TestNode, state = founded) =>
  toWaitingRequest(viewOf(state), { leaf: certificate, issuers: [], peer: { nodeId, role } as never }, csr.pem)

describe('the request of a node that the log lacks', () => {
  const request = requestOf(joined)!

  it('can be approved until its certificate ends', () => {
    const isCurrentAt = (now: number) => createWaitingCheck(viewOf(founded, now))(request)
    expect([isCurrentAt(request.notAfter), isCurrentAt(request.notAfter + 1)]).toEqual([true, false])
  })

  it('ends when its id or its certificate is evicted, or its removal is reported while the log takes no writes', () => {
    const onlyInMembership = { ...apply(founded, evictMember(joined)), evictions: founded.evictions }
    const reported = viewOf(founded)
    reported.presence.fleet.addRemoved([joined.nodeId])
    const evicted = [evictInList(joined), evictCertificate(joined.certificate.serial)].map((one) => apply(founded, one))
    for (const view of [reported, ...[onlyInMembership, ...evicted].map((state) => viewOf(state))])
      expect(createWaitingCheck(view)(request)).toBe(false)
  })

  it('needs the current root, and an intermediate of a current manager', () => {
    const changes = [{ issuedBy: manager.nodeId }, { issuedBy: worker.nodeId }, { root: '01' }]
    expect(changes.map((change) => createWaitingCheck(viewOf(founded))({ ...request, ...change }))).toEqual([
      true,
      false,
      false,
    ])
  })

  it('is refused for a certificate of a day, unless all certificates are that short', async () => {
    const listed = async (lifetimeMs: number) => {
      const scene = await createLogScene(lifetimeMs)
      return requestOf(await scene.ca.issue({ nodeId: testNodeId(7), lifetimeMs: DAY_MS }), scene.state) !== null
    }
    expect([await listed(DAY_MS), await listed(DAY_MS + 1)]).toEqual([true, false])
  })

  it('is approved only with the key that the operator has seen, and not if two keys ask', () => {
    const view = viewOf(founded)
    view.presence.fleet.addWaiting(request, () => true)
    const waiting = listWaitingAfterRestore(view)[0]!
    expect(() => buildReadmissionCommands(view, { ...waiting, csr: worker.csr.pem })).toThrowCode('NOT_FOUND')
    view.presence.fleet.addWaiting({ ...request, csr: worker.csr.pem }, () => true)
    expect(() => buildReadmissionCommands(view, waiting)).toThrowCode('PEER_DUPLICATED')
  })
})

describe('the call of a returning node', () => {
  async function openPort(...changes: readonly ClusterCommand[]) {
    const store = await openStore(memoryLog())
    await store.commit(() => [...commands, ...changes])
    const time = { now: NOW }
    const clock = { now: () => time.now, sleep: vi.fn(), isSteady: true }
    const presence = createPresenceTracker(clock.now)
    const { signal } = new AbortController()
    const learning = createFleetLearning({ ...clock, clock, store, clusterId, presence, announce: vi.fn() }, signal)
    const port = createRecoveryPort({ store, issuing: { issueOrRetry: vi.fn() } as never, now: clock.now, learning })
    const keyLinks = await addKeyLink(new Uint8Array(), {
      clusterId,
      nodeId: worker.nodeId,
      former: openSigner(worker.privateKey),
      nextKey: renewed.certificate.publicKey,
    })
    const ask = async (
      node: TestNode,
      forged: { serial?: string; challenge?: Uint8Array; signer?: TestNode; hasBadCsr?: true } = {},
    ) => {
      const { serial = node.certificate.serial, challenge = port.challenge(), signer = node, hasBadCsr } = forged
      const csr = await createCsr({ ...createNodeKey(), ...(hasBadCsr && { publicKey: worker.csr.publicKey }) })
      const statement = { clusterId, nodeId: node.nodeId, serial, challenge, csr }
      const signature = await signRecovery(statement, { signer: openSigner(signer.privateKey), digest: systemDigest })
      const newer = { certificate: Buffer.from(node.certificateChain), keyLinks, waits: true, evictionLists: [] }
      return await port.recover({ ...statement, signature, csr: Buffer.from(csr.pem), newer }, { signal })
    }
    return { ask, time, presence, port }
  }

  it('is listed only with a fresh challenge, and with the keys of its certificate and of its request', async () => {
    const { ask, presence, port, time } = await openPort()
    const challenge = port.challenge()
    time.now += 3_600_000
    // The challenge is checked first, so an old request costs no verification.
    for (const signer of [joined, worker])
      await expect(ask(joined, { challenge, signer })).rejects.toThrowCode('RECOVERY_CHALLENGE_EXPIRED')
    await expect(ask(joined, { serial: worker.certificate.serial })).rejects.toThrowCode('RECOVERY_PROOF_INVALID')
    await expect(ask(joined, { signer: worker })).rejects.toThrowCode('RECOVERY_PROOF_INVALID')
    await expect(ask(joined, { hasBadCsr: true })).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
    expect(presence.fleet.waiting()).toEqual([])
    await expect(ask(joined)).rejects.toThrowCode('RECOVERY_AWAITS_APPROVAL')
    expect(presence.fleet.waiting()).toHaveLength(1)
  })

  it("counts its key link ten seconds after the manager's start", async () => {
    const { ask, time } = await openPort()
    time.now += 9999
    await expect(ask(renewed)).rejects.toThrowCode('RECOVERY_DELAYED')
    time.now += 1
    expect(await ask(renewed)).toEqual({ nodeId: worker.nodeId })
  })

  it('is refused if its removal is reported while the log takes no writes', async () => {
    const { ask, time, presence } = await openPort()
    time.now += 10_000
    presence.fleet.addRemoved([worker.nodeId])
    await expect(ask(renewed)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
  })

  it('is refused for a duplicated identity, and for a node of a join rule', async () => {
    const duplicated = await openPort(...buildDuplicatedIdentityCommands(founded, worker.nodeId, NOW))
    await expect(duplicated.ask(worker)).rejects.toThrow(/two machines/)
    const node = { nodeId: worker.nodeId, rule: 'pods', subject: 'pod', instance: 'one', isPod: true, keyHash: '' }
    const ofRule = await openPort({ part: 'joinRules', command: { type: 'add-node', node } })
    await expect(ofRule.ask(worker)).rejects.toThrowCode('JOIN_JWT_REJECTED')
  })
})

it('only the refusal of an older version shows a rollback', async () => {
  const id = 's'.repeat(25)
  const create = { type: 'create', id, name: 'db', value: Uint8Array.of(1), labels: {}, now: NOW } as const
  const state = apply(founded, { part: 'secrets', command: create })
  const verdicts: boolean[] = []
  const ports = { evictions: { lists: vi.fn() }, secretReports: vi.fn() }
  const check = vi.fn(async (isRolledBack: (state: ClusterState) => boolean) => {
    await Promise.resolve(verdicts.push(isRolledBack(state)))
  })
  const { secretReports } = withRollbackDetection(ports, check, () => NOW)
  const report: SecretReport = {
    taskId: 't',
    secretId: id,
    version: 1,
    state: 'refused',
    reason: OLDER_VERSION_REASON,
    at: NOW,
  }
  for (const change of [{}, { state: 'held' }, { reason: 'disk full' }])
    await secretReports(worker.nodeId, [{ ...report, ...change }])
  expect(verdicts).toEqual([true, false, false])
})
