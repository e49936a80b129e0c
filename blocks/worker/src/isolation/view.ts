// A view is the file system that a task sees. The open view is the machine's own, without the hidden paths. The closed
// view has only the system's directories and the shared ones. In both, the task has its own home and temporary
// directories.

export interface TaskUser {
  readonly uid: number
  readonly gid: number
}

/** What a view is built from. */
export interface ViewRequest {
  /** The path of the mount program. */
  readonly mount: string
  /** The directory that holds the secret files of all tasks. */
  readonly deliveryRoot: string
  /** The real directory of this task's secret files. */
  readonly source: string
  /** The path at which the task sees those files. */
  readonly place: string
  readonly command: string
  readonly hide: readonly string[]
}

/** A shell script with its positional arguments, from `$1` on. */
export interface Script {
  readonly text: string
  readonly args: readonly string[]
}

/** The script that mounts a view, and then runs its further arguments as a command. */
export interface View extends Script {
  /** Whether the script mounts `/proc` itself. */
  readonly mountsProc: boolean
}
