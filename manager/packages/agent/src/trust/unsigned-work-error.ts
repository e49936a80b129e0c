import { ClusterError } from '@leastwise/contract'

/** The error for a refused task that would be allowed if the operators signed it. */
export class UnsignedWorkError extends ClusterError {
  /** The command line that signs the task. */
  readonly signWith: string

  constructor(message: string, signWith: string) {
    super('TASK_UNTRUSTED', message)
    this.signWith = signWith
  }
}
