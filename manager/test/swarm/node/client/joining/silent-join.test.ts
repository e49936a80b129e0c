import { Code, ConnectError } from '@connectrpc/connect'
import { systemRandom } from 'leastwise/identity/node'
import { joinCluster, type ManagerLink, openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { startManager } from '../../../../support/swarm-server.ts'

describe('a join whose connection stops responding after the node is admitted', () => {
  it('the node fetches its certificate over a new connection after one request times out', async () => {
    const { address, workerToken } = await startManager()
    let unanswered = 0
    const openLink: typeof openManagerLink = (...given) => {
      const link = openManagerLink(...given)
      let isSilent = false
      const nodeCa: ManagerLink['nodeCa'] = {
        ...link.nodeCa,
        issueNodeCertificate: async (...call) => {
          isSilent = true
          return await link.nodeCa.issueNodeCertificate(...call)
        },
        nodeCertificateStatus: async (...call) => {
          if (!isSilent) return await link.nodeCa.nodeCertificateStatus(...call)
          unanswered += 1
          throw new ConnectError('the operation timed out', Code.DeadlineExceeded)
        },
      }
      return { ...link, nodeCa }
    }
    const clock = { now: Date.now, sleep: () => Promise.resolve() }
    const world = { clock, random: systemRandom, signal: new AbortController().signal, openLink }
    expect((await joinCluster({ addresses: [address], token: workerToken, ...world })).role).toBe('worker')
    expect(unanswered).toBe(1)
  })
})
