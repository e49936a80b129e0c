/** The exit code or signal of a task's program, and its output. */
export interface ProgramOutput extends ProgramEnd {
  readonly stdout: string
  readonly stderr: string
}

/** A task, as the function of an agent receives it. */
export interface AgentTask<Spec = unknown> {
  readonly id: string
  /**
   * The `spec` that the task was created with. Undefined if the task was created with a `handler` and no `spec`. No
   * signature covers the `spec`, so validate it.
   */
  readonly spec: Spec
  /**
   * Returns the current value of one of the task's secrets, by its file name. The bytes are overwritten when the task
   * ends. The manager is told that the task uses the value that was read.
   *
   * @throws SecretsError `SECRET_NOT_GRANTED` if the task does not have this secret. The message lists the task's
   * secrets.
   */
  readonly secret: (name: string) => Buffer
  readonly secrets: {
    /**
     * Yields the current value of a secret and then each new value, until the task is stopped or ends:
     * `for await (const value of task.secrets.watch('db')) …`. When the loop asks for the next value, the manager is
     * told that the task uses the value that was yielded last.
     */
    readonly watch: (name: string) => AsyncIterableIterator<Buffer>
  }
}

/** A task, as the function of a node receives it. */
export interface HandledTask<Spec = unknown> extends AgentTask<Spec> {
  /**
   * Runs a program. The program finds the task's secrets as files in `$LEASTWISE_SECRETS_DIR`. No other task can read
   * these files. The first MiB of the program's output is kept.
   *
   * The program starts in `/`, and inherits no environment variable. If this process runs as root, the program runs as
   * a separate user. Otherwise, on Linux, the program sees only the system's directories, `cwd` and the directories in
   * the node's option `share`. It has its own home and temporary directories, and with the node's option `ephemeral`,
   * it starts in that home.
   *
   * When the task is stopped, the program gets SIGTERM, and SIGKILL after the grace period. While the task is not being
   * stopped, aborting `signal` kills the program at once.
   */
  readonly spawn: (
    program: string,
    args?: readonly string[],
    options?: {
      readonly signal?: AbortSignal
      readonly env?: Readonly<Record<string, string>>
      /** The program's working directory. */
      readonly cwd?: string
    },
  ) => Promise<ProgramOutput>
}

/**
 * The result of a task. The task is complete if the exit code is 0 or absent. It has failed if the exit code is `null`,
 * as after a signal.
 *
 * A function that returns nothing is complete. A function that throws, or that returns an error or a field of the wrong
 * type, has failed with exit code 1. The first 512 characters of an error are kept. An exit code that does not fit into
 * 32 signed bits appears only in the message. The worker stores a result while it reports it. A result that the
 * manager has stored never changes.
 */
export interface TaskResult {
  readonly exitCode?: number | null
  /**
   * A message for the manager, which keeps the first 512 characters. The node's secrets are masked. With the exit code
   * 0, only the task's own secrets of 8 bytes or more are masked.
   */
  readonly message?: string
}

/**
 * Runs one task. The function may return the result of a program unchanged, or a list of such results. The first failed
 * program in the list fails the task. If the function throws, the task has failed.
 *
 * The signal fires when the task is stopped. The function can use the task's secrets during the grace period. The
 * function should then return `exitCode: 0` if its work is done. Without an exit code, the task has failed.
 *
 * If a function never reads its signal, its result is accepted even after a stop. If one of the function's programs was
 * stopped, the task has failed. The `secrets.watch` loops end when the signal fires. The function can still spawn
 * programs to clean up. After the grace period, the worker no longer waits for the function.
 */
export type TaskHandler<Spec = unknown> = (
  task: HandledTask<Spec>,
  options: { readonly signal: AbortSignal },
  // biome-ignore lint/suspicious/noConfusingVoidType: a function may return nothing
) => Promise<TaskResult | ProgramEnd | ProgramEnd[] | void> | TaskResult | ProgramEnd | ProgramEnd[] | void

/** Runs one task on an agent. The rules of {@link TaskHandler} apply, but the task has no `spawn`. */
export type AgentTaskHandler<Spec = unknown> = (
  task: AgentTask<Spec>,
  options: { readonly signal: AbortSignal },
) => ReturnType<TaskHandler>

/** How a program ended. One of the two fields is `null`. */
export interface ProgramEnd {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}
