// The input and the result of `planIsolation`.

import { CURRENT_SET } from '@leastwise/secrets/node/tmpfs/task-sets.ts'
import type { IsolationLevel } from './isolation-capabilities.ts'

/** Describes a task to start, and how to isolate it. It is the input of {@link planIsolation}. */
export interface IsolationRequest {
  /**
   * The directory that holds the secret files of all tasks: the mount's `root`. Level `namespace` hides it from the
   * task.
   */
  readonly deliveryRoot: string
  /** The task id that was used to write the task's secret files. */
  readonly taskId: string
  /**
   * Whether the files were written with the option `exchangeable`. If so, `LEASTWISE_SECRETS_DIR` ends in
   * `..data/.`, which always leads to one complete set of files.
   */
  readonly exchangeable?: boolean
  readonly command: string
  readonly args: readonly string[]
  /** All environment variables of the task. It inherits none from the worker. Level `namespace` adds `HOME`. */
  readonly env: Readonly<Record<string, string>>
  /** The working directory of the task. Default: `/`. */
  readonly cwd?: string
  /**
   * The user and group of the task, for example from {@link drawTaskUser}. A worker that is root must pass them, except
   * at level `directory`. Any other worker must omit them.
   */
  readonly user?: { readonly uid: number; readonly gid: number }
  /**
   * Set this if other tasks of this process may have the same user. At level `uid`, processes that have left a task's
   * process group are then killed only when the last of these tasks ends.
   */
  readonly sharesUser?: boolean
  /**
   * Further directories or files to hide from the task at level `namespace`, such as the worker's own state. If `share`
   * applies, the task cannot rename a directory above one of them. A file's `-wal`, `-shm` and `-journal` are hidden too.
   */
  readonly hide?: readonly string[]
  /**
   * The directories to share with a task that runs as the worker's user, at level `namespace`. With this option, the
   * task sees only these directories, the system directories, an empty `/tmp`, its secrets and its `cwd`. It has the
   * worker's permissions in the shared directories. Without this option, it sees all files that the worker's user sees.
   *
   * If the worker is root, the task has its own user, so file permissions restrict it. Only `/tmp` and `/var/tmp` have
   * an effect then: the task gets that directory of the machine in place of its own.
   */
  readonly share?: readonly string[]
  /** Requires exactly this isolation level. Default: the strongest level that works on this machine. */
  readonly level?: IsolationLevel
}

/**
 * The command line, environment and user with which {@link startTask} starts a task. {@link planIsolation} makes it.
 */
export interface IsolationPlan {
  readonly level: IsolationLevel
  readonly command: string
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly cwd: string
  /**
   * The user id with which the process is started, and likewise `gid`. Both are absent if the command itself changes
   * the user, or if the task keeps the worker's user.
   */
  readonly uid?: number
  readonly gid?: number
  /** See {@link IsolationRequest.sharesUser}. */
  readonly sharesUser?: boolean
  /** The path under which the task sees its secret files. */
  readonly secretsDirectory: string
}

/** The environment variable that tells a task the directory of its secret files. It is set at every isolation level. */
export const SECRETS_DIR_VARIABLE = 'LEASTWISE_SECRETS_DIR'

/**
 * Returns the path of the current files in a directory whose files can be updated. `CURRENT_SET` is a link, and the
 * final dot makes `cp -r`, `find` and `tar` follow it.
 */
export const currentFilesIn = (directory: string): string => `${directory}/${CURRENT_SET}/.`

/** Returns the task's variables, with the one that names `place`, where the task sees its files. */
export const withSecretsVariable = ({ env, exchangeable }: IsolationRequest, place: string): IsolationPlan['env'] => ({
  ...env,
  [SECRETS_DIR_VARIABLE]: exchangeable === true ? currentFilesIn(place) : place,
})
