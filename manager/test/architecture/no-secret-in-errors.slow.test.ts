import * as identity from 'leastwise/identity/parts'
import * as swarm from 'leastwise/swarm'
import * as swarmNode from 'leastwise/swarm/node'
import { systemRandom } from 'leastwise/tokens/node'
import * as tokens from 'leastwise/tokens/parts'
import { describe, expect, it } from 'vitest'
import { member } from '../../../blocks/membership/src/membership/member-authorizer.ts'
import { inCluster } from '../../../packages/identity/src/verifying/authorizer.ts'
import {
  leaksIn,
  MARK,
  markedToken,
  refusedInSilence,
  testTextParsers,
} from '../../../test/architecture/marked-errors.ts'
import { testCluster } from '../../../test/support/test-authority.ts'
import { parseReference } from '../../packages/contract/src/secrets/parse-reference.ts'
import { parseManagerAddress } from '../../packages/swarm/src/client/address.ts'
import { fetchTrustBundle } from '../../packages/swarm/src/node/client/joining/trust-bundle.ts'
import { wireStatusOf } from '../../packages/swarm/src/wire/status.ts'

const NOW = Date.UTC(2026, 10, 21, 12)
const cluster = await testCluster({ now: NOW })

describe('a parser', () => {
  testTextParsers([
    ['parseManagerAddress', '192.0.2.1:2377', parseManagerAddress],
    ['parseReference', 'source=db,target=file,uid=1,gid=2,mode=0400', parseReference],
  ])
})

describe('what goes over the wire', () => {
  const clock = {
    now: () => NOW,
    sleep: async (): Promise<void> => {
      await Promise.resolve()
    },
  }
  const { signal } = new AbortController()

  it('a join that fails says nothing of its token', async () => {
    for (const addresses of [['127.0.0.1:1'], [MARK], ['127.0.0.1:99999']] as const)
      await refusedInSilence(
        async () => await swarmNode.joinCluster({ addresses, token: markedToken, clock, random: systemRandom, signal }),
      )
    await refusedInSilence(
      async () =>
        await swarmNode.joinCluster({
          addresses: ['127.0.0.1:1'],
          token: `SWMTKN-1-${MARK}`,
          clock,
          random: systemRandom,
          signal,
        }),
    )
    await refusedInSilence(
      async () => await fetchTrustBundle({ address: '127.0.0.1:1', token: markedToken, clock, signal }),
    )
  })

  it('an answer carries the code of an error and a fixed text, whatever the error says', () => {
    for (const error of [
      new swarm.SwarmError('JOIN_TOKEN_REJECTED', `the token ${MARK}`, { cause: new Error(MARK) }),
      new tokens.TokenError('TOKEN_UNKNOWN', MARK),
      Object.assign(new Error(MARK), { code: MARK }),
      new Error(MARK),
      MARK,
    ]) {
      // Messages of our own errors are proven silent above; what others threw stays inside.
      const own = error instanceof swarm.SwarmError || error instanceof tokens.TokenError
      const { message, code } = wireStatusOf(error)
      expect(leaksIn(own ? code : `${message} ${code}`)).toEqual([])
    }
  })

  it('a caller is refused without a word of who it claims to be', async () => {
    const peer = { nodeId: MARK, clusterId: MARK, role: 'worker', serial: MARK } as never
    const evicted = identity.allOf(
      inCluster(cluster.clusterId),
      member(() => identity.membership.initial),
    )
    await refusedInSilence(() => {
      swarm.checkAccess('docker.swarmkit.v1.CA/GetUnlockKey', peer, { authorize: () => undefined })
    })
    await refusedInSilence(() => {
      swarm.checkAccess('docker.swarmkit.v1.NodeCA/IssueNodeCertificate', peer, { authorize: evicted })
    })
  })
})
