import { expect, it } from 'vitest'
import type { TaskProcess } from '../../packages/secrets/src/node/process-tree.ts'
import { tellPrograms } from '../../packages/secrets/src/node/reload-signal.ts'
import { systemProcesses } from '../../packages/secrets/src/node/task-processes.ts'

it('a reload signal goes to a shell with a trap, and not to the subshell that it has just forked', () => {
  const shell = (pid: number, children: readonly TaskProcess[]): TaskProcess => ({
    ...{ pid, children, kind: 'shell', words: ['sh', '-c', 'trap reload HUP; serve'] },
    handles: (signal) => signal === 'SIGHUP',
  })
  const told: number[] = []
  const processes = { ...systemProcesses, own: { pid: 2, users: [] }, kill: (pid: number) => void told.push(pid) }
  expect(tellPrograms(processes, [shell(10, [shell(11, [])])], 'SIGHUP')).toBe(true)
  expect(told).toEqual([10])
})
