import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { awaitRootRotation } from '@leastwise/contract'
import { clientContextOptions, createNodeKey, exportPrivateKey, hotTls } from 'leastwise/identity/node/parts'
import { createCsr } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it, onTestFinished } from 'vitest'
import { issueOperatorCertificate } from '../../../../../blocks/membership/src/operator/issue-operator.ts'
import { deps, HOUR } from '../../../../../test/blocks/membership/support/intermediate-support.ts'
import { identityOf } from '../../../../../test/blocks/mtls/support/tls-support.ts'
import { testCluster, testNodeId } from '../../../../../test/support/test-authority.ts'
import { buildIssueCommands } from '../../../../packages/manager/src/operations/rights/operator-identity.ts'
import { createOperatorEndpoint } from '../../../../packages/manager/src/server/operators/serve-operators.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'
import { listenForTest } from '../../../cluster/support/proof-support.ts'

/** Waits for a root rotation that ends this long after the operator's certificate. Returns the line of the answer. */
async function awaitRotationUntil(afterExpiryMs: number): Promise<unknown> {
  const cluster = await testCluster()
  const { authority, clusterId, root } = cluster
  let { now } = cluster
  const [key, operatorId] = [createNodeKey(), testNodeId(50)]
  const grant = { operatorId, clusterId, lifetimeMs: HOUR }
  const certificate = await issueOperatorCertificate(authority, await createCsr(key), grant, deps(now))
  const store = await openStore(memoryLog())
  await store.commit(() => buildIssueCommands({ operatorId, name: 'admin', rights: {} }, certificate, now))
  async function* rotate() {
    now = certificate.notAfter + afterExpiryMs
    yield 'rotated'
  }
  const { server, close } = createOperatorEndpoint(() => async () => rotate, {
    tls: hotTls(identityOf(await cluster.issue({ role: 'manager' }))),
    trust: () => ({ roots: [root], clusterId, now }),
    store,
    login: { isOpen: () => false, find: () => undefined },
    announce: () => undefined,
  })
  onTestFinished(close)
  const identity = { privateKey: exportPrivateKey(key), certificateChain: certificate.pem, trustBundle: root.pem }
  const outgoing = request({
    ...clientContextOptions(identity),
    ...{ host: '127.0.0.1', port: await listenForTest(server), servername: 'swarm-manager', agent: false },
    ...{ method: 'POST', path: `/${awaitRootRotation.path}`, ALPNProtocols: ['http/1.1'] },
  })
  const [response] = (await once(outgoing.end(), 'response')) as [IncomingMessage]
  return await json(response)
}

describe('a remote operator that waits for a root rotation', () => {
  it('gets the answer in the last millisecond of its certificate', async () => {
    expect(await awaitRotationUntil(0)).toEqual({ answer: 'rotated' })
  })

  it('gets no answer after its certificate has expired', async () => {
    expect(await awaitRotationUntil(1)).toMatchObject({ error: { code: 'PEER_EXPIRED' } })
  })
})
