// What a signature covers. The operator signs this, and the worker checks it.

import type { Job } from '../job-runner/jobs.ts'

/** If you give a job another field that changes what runs, add it here and to `workOf`. */
export type SignedFields = Pick<Job, 'command' | 'secretNames' | 'limitSeconds'>

export interface Work {
  command: readonly ['sh', '-c', string]
  /** The names of the sealed secrets, by file name. */
  sealed: Record<string, string>
  timeoutMs: number
}

export function workOf({ command, secretNames, limitSeconds }: SignedFields): Work {
  return {
    command: ['sh', '-c', command],
    sealed: Object.fromEntries(secretNames.map((name) => [name, name])),
    timeoutMs: limitSeconds * 1000,
  }
}
