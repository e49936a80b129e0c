import { systemClock } from 'leastwise/identity/node'
import type { AssignmentChange, SwarmManager, TaskStatusUpdate } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { probeAgent } from '../../../support/swarm-probe.ts'
import { startManager } from '../../../support/swarm-server.ts'

const STATUS: TaskStatusUpdate = { taskId: 't1', state: 'complete', at: 1, message: '', error: '', exitCode: 0, pid: 0 }

/** A manager whose monotonic clock the test moves, and a node whose clock stands still. */
async function scene(more: Partial<SwarmManager> = {}) {
  const time = { manager: 0, node: Date.now() }
  const { address, member, manager } = await startManager({ clock: { ...systemClock, monotonic: () => time.manager } })
  Object.assign(manager, { reportsConfirmAssignments: true }, more)
  const confirmations: (number | undefined)[] = []
  const agent = probeAgent({
    credentials: await member(),
    managers: [address],
    clock: { ...systemClock, now: () => time.node },
    apply: async (_set, _count, confirmedAt) => {
      confirmations.push(confirmedAt)
      await Promise.resolve()
    },
  })
  await agent.next('assignments')
  /** Sends a set, and returns the confirmation of each of its parts. */
  const assign = async (changes: readonly AssignmentChange[] = []): Promise<readonly (number | undefined)[]> => {
    const [sets, from] = [manager.work.get(), confirmations.length]
    const resultsIn = String(sets.length + 1)
    manager.work.set([...sets, { kind: 'incremental', appliesTo: String(sets.length), resultsIn, changes }])
    await until('the set', () => agent.applied.at(-1)?.resultsIn === resultsIn)
    return confirmations.slice(from)
  }
  const report = async (): Promise<void> => {
    agent.report([STATUS])
    await until('the report', () => manager.statuses.length > 0)
  }
  return { time, agent, assign, report }
}

describe('the confirmation of assignments by an earlier report', () => {
  it("holds for the sets of one second of the manager's clock, also if the node's clock stands still", async () => {
    const { time, assign, report } = await scene()
    expect(await assign()).toEqual([undefined])
    await report()
    time.manager += 1000
    expect(await assign()).toEqual([time.node])
    time.manager += 1
    expect(await assign()).toEqual([undefined])
  })

  it('comes only with the last part of a large set', async () => {
    const { time, assign, report } = await scene()
    await report()
    const value = new Uint8Array(400_000)
    const secrets = ['a', 'b', 'c', 'd'].map(
      (id): AssignmentChange => ({
        action: 'update',
        item: { kind: 'secret', secret: { id, name: id, labels: {}, value } },
      }),
    )
    expect(await assign(secrets)).toEqual([undefined, time.node])
  })

  it('is not given before the host application has taken the report', async () => {
    let hasArrived = false
    const taskStatus = async (): Promise<void> => {
      hasArrived = true
      await new Promise(() => undefined)
    }
    const { agent, assign } = await scene({ taskStatus })
    agent.report([STATUS])
    await until('the report', () => hasArrived)
    expect(await assign()).toEqual([undefined])
  })

  it('is not given for a host application that does not promise current assignments', async () => {
    const { assign, report } = await scene({ reportsConfirmAssignments: false })
    await report()
    expect(await assign()).toEqual([undefined])
  })
})
