import { networkInterfaces } from 'node:os'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { joinCluster } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { machineHas, requires } from '../../../test/support/probes.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

/** The loopback interface is `lo` on Linux and `lo0` on macOS. Windows names a zone by its number, and has none here. */
const [name = 'lo'] =
  Object.entries(networkInterfaces()).find(([, all = []]) => all.some(({ internal }) => internal)) ?? []
const zone = machineHas('POSIX') ? name : '0'

describe.each(['::1', `::1%${zone}`])('a manager that listens on %s', requires('IPv6'), (host) => {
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
