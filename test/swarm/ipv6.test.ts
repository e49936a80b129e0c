import { systemClock, systemRandom } from '@leastwise/identity/node'
import { joinCluster } from '@leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

// The zone is that of the loopback interface, which every Linux machine has.
describe.each(['::1', '::1%lo'])('a manager that listens on %s', (host) => {
  it('a node can join, open a session, renew its certificate and send reports', async () => {
    const running = await startManager({ host })
    const credentials = await joinCluster({
      addresses: [running.address],
      token: running.workerToken,
      clock: systemClock,
      random: systemRandom,
      signal: AbortSignal.timeout(20_000),
    })
    const agent = probeAgent({ credentials, managers: [running.address] })
    await agent.next('assignments')
    running.manager.rotate(credentials.nodeId)
    await agent.next('renewed')
    expect(agent.events.filter(({ type }) => type === 'disconnected')).toEqual([])
  })
})
