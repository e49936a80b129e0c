import { describe, expect, it } from 'vitest'
import { drawTaskUser } from '../../../../blocks/worker/src/isolation/task-user.ts'
import {
  endProcessesOf,
  type Processes,
  sendSignal,
  watchChildren,
} from '../../../../blocks/worker/src/processes/task-processes.ts'

interface Fake {
  readonly uid: number
  state?: string
  startedAt?: number
  children?: string
  /** The number of signals that are needed to end the process. */
  lives?: number
}

const OWN = { pid: 100, users: [1000] }

/** A machine with fake processes. A process that is signaled ends when it has no lives left. */
function machine(table: Map<number, Fake>, own = OWN) {
  const signals: [number, string][] = []
  const processes: Processes = {
    own,
    list: () => [...table.keys()],
    read: (pid, name) => {
      const one = table.get(pid)
      if (one === undefined) return null
      const { uid, state = 'S', startedAt = 7, children = '' } = one
      if (name === 'status') return `Name:\tsh\nState:\t${state} (x)\nUid:\t${uid}\t${uid}\t${uid}\t${uid}\n`
      if (name === 'stat') return `${pid} (a ) b) ${state}${' 0'.repeat(18)} ${startedAt} 0`
      return children
    },
    kill: (pid, signal) => {
      signals.push([pid, signal])
      const one = table.get(pid)
      if (one !== undefined && (one.lives = (one.lives ?? 1) - 1) <= 0) table.delete(pid)
    },
    pause: async () => {
      await new Promise((resolve) => setImmediate(resolve))
    },
  }
  return { processes, signals, table }
}

describe('endProcessesOf', () => {
  const [task, other] = [2_000_300_005, 2_000_300_006]

  it('kills the processes of one user until none is left, and signals no other process', async () => {
    const { processes, signals, table } = machine(
      new Map([
        [1, { uid: 0 }],
        [100, { uid: 1000 }],
        [200, { uid: task, lives: 3 }],
        [201, { uid: other }],
        [202, { uid: task, state: 'Z' }],
        [203, { uid: task }],
      ]),
    )
    await endProcessesOf(processes, task)
    expect([...table.keys()]).toEqual([1, 100, 201, 202])
    expect(signals).toEqual([200, 203, 200, 200].map((pid) => [pid, 'SIGKILL']))
  })

  it.each([
    ...[0, 1, -1, 999, 1000, 65_534, 1_900_000_000, 2_000_299_999, 2_147_300_000, 2 ** 32 - 1],
    ...[Number.NaN, Number.POSITIVE_INFINITY, 2_000_300_005.5],
  ])('signals no process for the uid %d, which no task can have', async (uid) => {
    const { processes, signals } = machine(new Map([[300, { uid }]]))
    await expect(endProcessesOf(processes, uid)).rejects.toThrow(RangeError)
    expect(signals).toEqual([])
  })

  it('signals no process when the user is that of the worker itself', async () => {
    const { processes, signals } = machine(new Map([[300, { uid: task }]]), { pid: 100, users: [0, task] })
    await expect(endProcessesOf(processes, task)).rejects.toThrow(RangeError)
    expect(signals).toEqual([])
  })

  it('tries again after the listing of processes has failed', async () => {
    const { processes, table } = machine(new Map([[200, { uid: task }]]))
    let looks = 0
    const list = (): readonly number[] => {
      looks += 1
      if (looks === 1) throw Object.assign(new Error('full'), { code: 'EMFILE', syscall: 'open' })
      return processes.list()
    }
    await endProcessesOf({ ...processes, list }, task)
    expect(table.size).toBe(0)
  })

  it('accepts every uid from drawTaskUser', async () => {
    const { processes, signals } = machine(new Map())
    for (let count = 0; count < 1000; count += 1) await endProcessesOf(processes, drawTaskUser())
    expect(signals).toEqual([])
  })
})

describe('sendSignal', () => {
  it('reaches a process, or the group that it leads', () => {
    const { processes, signals } = machine(new Map())
    sendSignal(processes, 200, 'SIGTERM')
    sendSignal(processes, 200, 'SIGKILL', 'group')
    expect(signals).toEqual([
      [200, 'SIGTERM'],
      [-200, 'SIGKILL'],
    ])
  })

  it.each([0, 1, -1, -200, 100, 1.5, Number.NaN])('refuses %d', (pid) => {
    const { processes, signals } = machine(new Map())
    for (const to of ['process', 'group'] as const)
      expect(() => {
        sendSignal(processes, pid, 'SIGKILL', to)
      }).toThrow(RangeError)
    expect(signals).toEqual([])
  })
})

describe('watchChildren', () => {
  it('waits until all children have ended, and ignores a later process with the same pid', async () => {
    const { processes, table } = machine(
      new Map<number, Fake>([
        [200, { uid: 0, children: '201 202 203 ' }],
        [201, { uid: 0 }],
        [202, { uid: 0 }],
        [203, { uid: 0, state: 'Z' }],
      ]),
    )
    const over = watchChildren(processes, 200)()
    let isOver = false
    void over.then(() => {
      isOver = true
    })
    table.delete(201)
    await new Promise((resolve) => setImmediate(resolve))
    expect(isOver).toBe(false)
    table.set(202, { uid: 0, startedAt: 8 })
    await over
  })
})
