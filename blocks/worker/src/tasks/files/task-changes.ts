// Tells the listeners of `task.onChange` which files have new content. A file counts as changed if its hash differs from
// the one that the listeners last knew, so a listener that comes late still hears of a change since the task's start.

import { hash } from 'node:crypto'
import { checkArgument, FUNCTION, isBytes } from '@leastwise/base'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { StartingTask } from '../task-types.ts'

/** The content of a task's files, by their names. */
export type TaskValues = ReadonlyMap<string, string | Uint8Array | Secret>

export interface TaskChanges extends Pick<StartingTask, 'onChange'> {
  /** Call it when each program of the task can read these values. `report` gets the errors of the listeners. */
  readonly announce: (values: TaskValues, report: (error: unknown) => void) => void
}

/** The result is no string, because a heap snapshot would show that, and a short password can be guessed from it. */
function digestOf(value: string | Uint8Array | Secret): Buffer {
  return typeof value === 'string' || isBytes(value) ? hash('sha256', value, 'buffer') : value.expose(digestOf)
}

/** @param silentName - A file of which the listeners never hear. */
export function trackChanges(firstValues: TaskValues, silentName: string | undefined): TaskChanges {
  const listeners: Parameters<StartingTask['onChange']>[0][] = []
  const digests = new Map<string, Buffer>()
  /** Returns the names of the values that are new. */
  const remember = (values: TaskValues): string[] => {
    const changedNames: string[] = []
    for (const [name, value] of values) {
      if (name === silentName) continue
      const digest = digestOf(value)
      if (digests.get(name)?.equals(digest) !== true) changedNames.push(name)
      digests.set(name, digest)
    }
    return changedNames
  }
  remember(firstValues)
  return {
    onChange: (listener) => {
      checkArgument('task.onChange', 'listener', listener, FUNCTION)
      listeners.push(listener)
    },
    announce: (values, report) => {
      if (listeners.length === 0) return
      const changedNames = remember(values)
      if (changedNames.length === 0) return
      for (const listener of listeners) Promise.resolve(changedNames.toSorted()).then(listener).catch(report)
    },
  }
}
