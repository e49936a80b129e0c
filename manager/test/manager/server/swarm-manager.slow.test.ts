import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { parseCertificateChain, parseCsr, parseNodeId } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import type { EnrollRequest, NodeSession, TaskStatusUpdate } from 'leastwise/swarm'
import { listTokens } from 'leastwise/tokens/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { listNodes, nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { createCertificateIssuing } from '../../../packages/manager/src/ca/issuing/issuing.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { buildCertificateAnswer } from '../../../packages/manager/src/nodes/certificate-answer.ts'
import { prepareJoinToken } from '../../../packages/manager/src/nodes/create-token.ts'
import { createSwarmManager } from '../../../packages/manager/src/server/swarm-manager.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { requireFoundedAuthority } from '../../../packages/manager/src/state/founded-cluster.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { findTask } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecretWithId, runTask } from '../../cluster/support/cluster-support.ts'

/** A manager in memory with a worker token for one node. */
async function scene() {
  const at = Date.now()
  const now = (): number => at
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  const store = await openStore(memoryLog())
  const { orders } = await createNewCluster(at)
  await store.commit(() => orders)
  const bundle = new TextEncoder().encode(requireFoundedAuthority(store.state()).roots[0].certificate)
  const { order, answer } = prepareJoinToken(bundle, { role: 'worker', ttlMs: null, maxUses: 1, overlapMs: null }, at)
  await store.commit(() => [order])
  const issuing = createCertificateIssuing({ store, now, rootSigner: null, signal: stop.signal })
  const signAhead = vi.spyOn(issuing, 'signAhead')
  const unknown = prepareJoinToken(bundle, { role: 'worker', ttlMs: null, maxUses: 1, overlapMs: null }, at)
  const manager = createSwarmManager({
    joinRefusals: { report: () => undefined },
    store,
    issuing,
    presence: createPresenceTracker(),
    announce: () => undefined,
    now,
    managers: () => [] as never,
  })
  const request = async (): Promise<EnrollRequest> => {
    const { csr } = await createPendingKey()
    return { csr, token: answer.token, requestedRole: 'worker', availability: 'active' }
  }
  const uses = (): number | undefined => listTokens(store.state().tokens, at).find(({ id }) => id === answer.id)?.uses
  return { store, manager, request, uses, now, signAhead, tokenId: answer.id, unknownToken: unknown.answer.token }
}

/** The same request with a changed signature: the last bytes of a request are its own signature. */
function unsigned(request: EnrollRequest): EnrollRequest {
  const [head = '', base64 = '', foot = ''] = new TextDecoder()
    .decode(request.csr)
    .split(/(?<=REQUEST-----\n)|(?=-----END)/)
  const der = Buffer.from(base64, 'base64')
  der[der.length - 1]! ^= 1
  return {
    ...request,
    csr: new TextEncoder().encode(`${head}${der.toString('base64').replaceAll(/.{64}/g, '$&\n').trimEnd()}\n${foot}`),
  }
}

describe('a join request', () => {
  it('a CSR with an invalid signature does not use up the join token', async () => {
    const { manager, request, uses, store } = await scene()
    const good = await request()
    await expect(manager.enroll(unsigned(good), call())).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
    expect(uses()).toBe(0)
    expect(listNodes(store.state().membership)).toHaveLength(1)
    // Whoever has the token still gets in with it.
    await manager.enroll(good, call())
    expect(uses()).toBe(1)
  })

  it('the manager refuses a removed node that repeats its join request', async () => {
    const { manager, request, store, now } = await scene()
    const mine = await request()
    const answer = await manager.enroll(mine, call())
    const { nodeId } = answer
    expect(await manager.enroll(mine, call())).toEqual(answer)
    await store.commit((state) => buildEvictionCommands(state, nodeId, 'over', now()))
    await expect(manager.enroll(mine, call())).rejects.toThrowCode('NODE_EVICTED')
    expect(nodeOf(store.state().membership, nodeId)).toBeNull()
  })
})

describe('the certificate of a joining node', () => {
  it('one commit stores the node and its certificate, and the answer has the certificate', async () => {
    const { manager, request, store } = await scene()
    let commits = 0
    store.onChange(() => (commits += 1))
    const { nodeId, issuedCertificate } = await manager.enroll(await request(), call())
    expect(commits).toBe(1)
    const stored = nodeOf(store.state().membership, nodeId)?.certificate ?? ''
    expect(issuedCertificate).toEqual({ certificate: new TextEncoder().encode(stored), temporary: false })
  })

  it('a refused commit drops the certificate: of two nodes with the last use of a token, only one gets it', async () => {
    const { manager, request, store, signAhead } = await scene()
    const requests = [await request(), await request()]
    const results = await Promise.allSettled(requests.map(async (one) => await manager.enroll(one, call())))
    expect(signAhead).toHaveBeenCalledTimes(2)
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([
      { reason: { code: 'TOKEN_EXHAUSTED' } },
    ])
    expect(listNodes(store.state().membership).filter(({ role }) => role === 'worker')).toHaveLength(1)
  })

  it('a token that is revoked during the signature admits no node', async () => {
    const { manager, request, store, now, signAhead, tokenId } = await scene()
    signAhead.mockImplementationOnce(async (...given) => {
      await store.commit(() => [{ part: 'tokens', command: { type: 'revoke', id: tokenId, now: now() } }])
      return await signAhead(...given)
    })
    await expect(manager.enroll(await request(), call())).rejects.toThrowCode('TOKEN_REVOKED')
    expect(listNodes(store.state().membership)).toHaveLength(1)
  })

  it("the join request of an old disk gets no certificate with the node's present role", async () => {
    const { manager, request, store, now } = await scene()
    const [ofOldDisk, renewal] = [await request(), await request()]
    const nodeId = parseNodeId((await manager.enroll(ofOldDisk, call())).nodeId)
    const certificateOfNode = () => parseCertificateChain(nodeOf(store.state().membership, nodeId)!.certificate!)[0]!
    const { serial, notAfter } = certificateOfNode()
    const caller = { nodeId, role: 'worker', serial, notAfter }
    await manager.renew({ csr: renewal.csr, caller } as never, call())
    await store.commit(() => [
      { part: 'membership', command: { type: 'set-role', nodeId, role: 'manager', now: now() } },
    ])
    expect(await manager.enroll(ofOldDisk, call())).toEqual({ nodeId })
    expect(certificateOfNode().publicKey).toEqual(parseCsr(new TextDecoder().decode(renewal.csr)).publicKey)
  })

  it('a token that is used up or unknown causes no signature', async () => {
    const { manager, request, signAhead, unknownToken } = await scene()
    await manager.enroll(await request(), call())
    await expect(manager.enroll(await request(), call())).rejects.toThrowCode('TOKEN_EXHAUSTED')
    await expect(manager.enroll({ ...(await request()), token: unknownToken }, call())).rejects.toThrowCode(
      'TOKEN_UNKNOWN',
    )
    expect(signAhead).toHaveBeenCalledTimes(1)
  })

  it('the answer has no certificate that was issued for another request', async () => {
    const { manager, request, store } = await scene()
    const { nodeId } = await manager.enroll(await request(), call())
    expect(buildCertificateAnswer(store.state(), nodeId, 'another request')).toEqual({ nodeId })
  })
})

describe('assignments that wait for the log', () => {
  async function assignmentsAfter(change: (state: ClusterState, nodeId: string) => readonly ClusterCommand[]) {
    const { manager, request, store } = await scene()
    const { nodeId } = await manager.enroll(await request(), call())
    await store.commit(() => [createSecretWithId('secret', 'db'), ...runTask('task', 'secret', nodeId)])
    vi.spyOn(store, 'upToDate').mockImplementationOnce(async () => {
      await store.commit((state) => change(state, nodeId))
    })
    const session = { nodeId: parseNodeId(nodeId), sessionId: 's1' } as NodeSession
    for await (const { changes } of manager.assignments(session, call())) return changes.map(({ item }) => item.kind)
    return null
  }

  it('have the secret of a task', async () => {
    expect(await assignmentsAfter(() => [])).toContain('secret')
  })

  it('have no secret if the node is evicted meanwhile', async () => {
    const evict = (state: ClusterState, nodeId: string) => buildEvictionCommands(state, nodeId, 'over', Date.now())
    expect(await assignmentsAfter(evict)).toEqual([])
  })
})

describe('task status reports', () => {
  const report = (taskId: string): TaskStatusUpdate => ({
    taskId,
    state: 'complete',
    at: Date.now(),
    message: 'complete',
    error: '',
    exitCode: 0,
    pid: 0,
  })

  it("a worker cannot end another node's task, or mark that task's secrets as no longer in use", async () => {
    const { manager, request, store } = await scene()
    const { nodeId } = await manager.enroll(await request(), call())
    await store.commit(() => [createSecretWithId('secret', 'db'), ...runTask('task', 'secret', nodeId)])
    const granted = store.state().secrets
    const asNode = (id: string) => ({ nodeId: parseNodeId(id), sessionId: 's1' }) as NodeSession
    await manager.taskStatus(asNode('o'.repeat(25)), [report('task')], call())
    expect(findTask(store.state().tasks, 'task')?.state).not.toBe('complete')
    expect(store.state().secrets).toBe(granted)
    await manager.taskStatus(asNode(nodeId), [report('task')], call())
    expect(findTask(store.state().tasks, 'task')?.state).toBe('complete')
    expect(store.state().secrets).not.toBe(granted)
  })
})

const call = () => ({ signal: new AbortController().signal })
