import { openAgent } from 'leastwise/agent'
import { systemClock, systemDigest, systemRandom } from 'leastwise/identity/node'
import { evictionBook } from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { bookWith, ofNode, signerOf } from '../../../test/blocks/membership/support/eviction-support.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { testCluster } from '../../../test/support/test-authority.ts'
import { until } from '../../../test/support/until.ts'
import { createEvictionPublisher } from '../../packages/manager/src/nodes/eviction-publishing/eviction-publisher.ts'
import { type RunningManager, startManager } from '../support/swarm-server.ts'

const digestOf = ({ workerToken }: RunningManager): string => workerToken.split('-')[2]!
const jwt = (aud: string): string => `e30.${Buffer.from(JSON.stringify({ aud })).toString('base64url')}.AA`

/** An agent learns that the first of its two managers is evicted. Then the second one refuses its certificate. */
async function loseIdentity(by: 'rule' | 'token') {
  const cluster = await testCluster()
  const signer = signerOf(await cluster.issue({ role: 'manager' }))
  let book = evictionBook.initial
  const evictions = createEvictionPublisher({
    clusterId: cluster.clusterId,
    readBook: () => book,
    signAs: () => signer,
    clock: systemClock,
    random: systemRandom,
    digest: systemDigest,
  })
  let lostId = ''
  const start = async (): Promise<RunningManager> => {
    const join = async ({ csr }: { readonly csr: Uint8Array }) => {
      const request = { csr, token: own.workerToken, requestedRole: 'worker', availability: 'active' } as const
      const { nodeId } = await own.manager.enroll(request, new AbortController())
      const certificate = Buffer.from(own.manager.nodes.get(nodeId)!.certificate!)
      return { nodeId, issuedCertificate: { certificate, temporary: true } }
    }
    const own: RunningManager = await startManager({
      cluster,
      evictions,
      periodMs: 200,
      authorize: ({ nodeId }) => {
        if (nodeId === lostId) throw new Error('unknown certificate')
      },
      ruleJoin: {
        clusterId: () => cluster.clusterId,
        join,
        renew: join,
        standingOf: async () => await Promise.resolve({ standing: 'lost', cluster: digestOf(own) }),
      },
    })
    return own
  }
  const [evicted, honest] = [await start(), await start()]
  book = bookWith(book, ofNode(evicted.nodeId, Date.now()))
  evictions.changed()
  const options = {
    directory: tempDir(),
    // With this option, a node of a join rule keeps its identity when it is closed.
    multiProcess: true,
    ...(by === 'rule' ? { join: { cluster: digestOf(honest), rule: 'pods', jwt } } : { token: honest.workerToken }),
  }
  await (await openAgent({ ...options, managers: [honest.address] })).close()
  const agent = await openAgent({ ...options, managers: [evicted.address, honest.address] })
  onTestFinished(agent.close)
  lostId = agent.id
  return { agent, lostId, evicted: evicted.manager, honest: honest.manager }
}

describe('a running agent that has lost its identity', () => {
  it('joins by its rule at a manager that is not evicted', async () => {
    const { agent, lostId, evicted, honest } = await loseIdentity('rule')
    await until('the new join', () => agent.id !== lostId)
    expect([evicted.calls.enroll, honest.calls.enroll]).toEqual([0, 2])
  })

  it('does not send its join token to an evicted manager, and joins at the next one', async () => {
    const { agent, lostId, evicted, honest } = await loseIdentity('token')
    await Promise.race([agent.closed, until('the new join', () => agent.id !== lostId)])
    expect([evicted.calls.enroll, honest.calls.enroll]).toEqual([0, 2])
  })
})
