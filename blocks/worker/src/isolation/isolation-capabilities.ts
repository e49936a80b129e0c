// The levels at which tasks can be isolated from each other, and the description of what a machine supports.

/**
 * How strongly the tasks of a worker are isolated from each other. The strongest level comes first.
 *
 * - `namespace`: the task has its own mount and PID namespaces, which hide the other tasks' files. If the worker is
 *   root, the task also has its own user.
 * - `uid`: the task has its own user, so it cannot read the other tasks' files.
 * - `directory`: the task runs as the worker's user, with its own directory. Other users cannot read its files, but the
 *   worker's other tasks can. A worker that is root uses this level only on request.
 */
export type IsolationLevel = 'namespace' | 'uid' | 'directory'

/**
 * The kinds of task isolation that work on this machine, as tested by {@link probeIsolation}. It is plain data, which
 * an application may log or construct itself.
 */
export interface IsolationCapabilities {
  /** Whether the worker runs as root and may start tasks as other users. */
  readonly root: boolean
  /** The isolation levels that passed the test, strongest first. */
  readonly levels: readonly IsolationLevel[]
  /** Whether level `namespace` can show the task its files under `/run/secrets`, also without the option `share`. */
  readonly runSecrets: boolean
  /** The absolute paths of the programs that level `namespace` uses. A missing program is `null`. */
  readonly programs: Readonly<Record<IsolationProgram, string | null>>
}

/** The names of the programs that level `namespace` uses: three from util-linux, and the shell. */
export type IsolationProgram = 'unshare' | 'setpriv' | 'mount' | 'sh'

/** The capabilities of a machine on which every task runs with the rights of this process. */
export const NO_ISOLATION_CAPABILITIES: IsolationCapabilities = {
  root: false,
  levels: ['directory'],
  runSecrets: false,
  programs: { unshare: null, setpriv: null, mount: null, sh: null },
}
