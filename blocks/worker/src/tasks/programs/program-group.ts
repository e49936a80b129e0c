// The programs of a task that get its signals, and the work that the task's end waits for.

import type { RunningTask } from '../../processes/start-task.ts'

interface GroupMember {
  readonly send: RunningTask['signal']
  readonly stopGraceMs: number
}

export interface ProgramGroup {
  /** Passes each signal to a program until `exited` settles, and makes `ended` wait for that. */
  readonly add: (program: GroupMember, exited: Promise<unknown>) => void
  /** Makes `ended` wait until `work` settles. */
  readonly waitFor: (work: Promise<unknown>) => void
  readonly signalAll: (name: NodeJS.Signals) => void
  /** Returns the longest grace period of the running programs, if any runs. */
  readonly longestGraceMs: () => number | undefined
  /** Resolves when no program runs or starts. It never rejects. */
  readonly ended: () => Promise<void>
}

export function createProgramGroup(): ProgramGroup {
  const pendingWork = new Set<Promise<unknown>>()
  const programs = new Set<GroupMember>()
  let lastSignal: NodeJS.Signals | undefined

  const waitFor: ProgramGroup['waitFor'] = (work) => {
    const settled: Promise<unknown> = Promise.allSettled([work]).then(() => pendingWork.delete(settled))
    pendingWork.add(settled)
  }
  return {
    waitFor,
    add: (program, exited) => {
      programs.add(program)
      waitFor(exited.finally(() => programs.delete(program)))
      // The task may have been told to stop while this program was starting.
      if (lastSignal !== undefined) program.send(lastSignal)
    },
    signalAll: (name) => {
      lastSignal = name
      for (const { send } of programs) send(name)
    },
    longestGraceMs: () => {
      if (programs.size === 0) return undefined
      return Math.max(...programs.values().map(({ stopGraceMs }) => stopGraceMs))
    },
    ended: async () => {
      // The end of one program may start the next one.
      while (pendingWork.size > 0) await Promise.all(pendingWork)
    },
  }
}
