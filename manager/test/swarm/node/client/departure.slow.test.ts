import { systemClock, systemRandom } from 'leastwise/identity/node'
import type { NodeCredentials } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { createManagerPool } from '../../../../packages/swarm/src/client/manager-pool.ts'
import { provideDepartureFunctions } from '../../../../packages/swarm/src/node/client/agent-departure.ts'
import { createAgentIdentity } from '../../../../packages/swarm/src/node/client/agent-identity.ts'
import type { RunAgentOptions } from '../../../../packages/swarm/src/node/client/run-agent-options.ts'
import { startManager } from '../../../support/swarm-server.ts'

/** Lets a node leave whose session is with the first of the managers. */
async function leave(credentials: NodeCredentials, managers: readonly [string, ...string[]]): Promise<void> {
  const calls = await new Promise<Parameters<NonNullable<RunAgentOptions['onDeparture']>>[0]>((onDeparture) => {
    const given: Partial<RunAgentOptions> = { credentials, clock: systemClock, random: systemRandom, onDeparture }
    const options = given as RunAgentOptions
    const parts = {
      identity: createAgentIdentity(options),
      pool: createManagerPool(managers),
      address: () => managers[0],
    }
    provideDepartureFunctions(options, parts)
  })
  await calls.leave({ signal: new AbortController().signal })
}

describe('a request to leave the cluster', () => {
  it("removes the worker that sends the request, and fails if the sender is a manager or the server's release is too old", async () => {
    const left: string[] = []
    const note = async (nodeId: string): Promise<void> => {
      left.push(await Promise.resolve(nodeId))
    }
    const running = await startManager({ departure: { leave: note, stop: note } })
    const older = await startManager({ cluster: running.cluster })
    const credentials = await running.member()
    older.manager.adopt(credentials.nodeId, 'worker')

    await expect(leave(credentials, [older.address])).rejects.toThrowCode('MANAGER_REFUSED')
    await expect(leave(credentials, [older.address])).rejects.toThrow('remove the node with node rm')
    await expect(leave(await running.member({ role: 'manager' }), [running.address])).rejects.toThrowCode('CALLER_ROLE')
    expect(left).toEqual([])
    await leave(credentials, [older.address, running.address])
    expect(left).toEqual([credentials.nodeId])
  })
})
