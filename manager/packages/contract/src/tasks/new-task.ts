import type { NodeLabels } from '../nodes/node-labels.ts'
import type { TaskIdentity } from './task-identity.ts'

/** A fixed version of a secret. The task keeps this version when the secret is updated. */
export interface PinnedSecret {
  readonly name: string
  readonly version: number
}

/**
 * The settings of a secret's file in a task: the secret's name, and optionally a version, an owner and a mode. An
 * object with only a name is equivalent to passing that name as a string.
 */
export interface SecretFile extends Partial<PinnedSecret> {
  readonly name: string
  /** The owner of the file. The default is the user of the task. */
  readonly uid?: number
  readonly gid?: number
  /** The permissions of the file. The default is `0o400`. */
  readonly mode?: number
}

/**
 * A new task. The task runs on the named node. If no node is named, the task runs on the ready worker with the fewest
 * tasks, in the given zone or in any zone. That worker must be able to run the task, and be allowed to have the task's
 * secrets. The worker must also not be drained, and be below its limit of tasks. If the named node is disconnected or
 * at its limit, the task waits.
 *
 * In a `.env` template, the worker chooses the quotes, so that `node --env-file`, `dotenv` and a shell read the same
 * value. Write `PASSWORD={{ db }}` or `PASSWORD="{{ db }}"`: both give the same.
 *
 * - **A secret that no quotes hold for all three parsers** is written for a shell, with the warning
 *   `LEASTWISE_TEMPLATE` on the worker. It is refused if the file's name does not end in `.env`, if the command shows
 *   a JavaScript program or `dotenv`, or if the node runs signed work only.
 * - **A value that those three parsers read differently,** such as `A=x password={{ db }}` without quotes, suits them
 *   only with a secret of letters, digits and `% + , - . / : = @ _`.
 * - **A file that only a shell reads** can hold every value with the format `shell`. That is also the format if the
 *   command of the task has `. "$LEASTWISE_SECRETS_DIR/FILE"` or the like, and names neither `--env-file` nor `dotenv`.
 * - **A value with a variable,** such as `"u:{{ db }}@${HOST}"`, suits them without `"`, `$`, `\` and backticks.
 * - **A file with syntax of a shell,** such as `set -a`, refuses only a zero byte. A value that does not suit all three
 *   parsers is written for the shell.
 *
 * Without quotes, the format `ini` takes only values that most programs read alike, and warns about `%`. Double
 * quotes allow more values, but `configparser` keeps the quotes as a part of the value. For Python, leave the quotes
 * out and give the format `configparser`. That format writes `%` as `%%`, as `ConfigParser` expects and
 * `RawConfigParser` does not.
 *
 * The `secretSignal` goes to the highest processes in the task's process tree that handle the signal, including
 * programs that a function has started. Each of these programs is responsible for its child processes. Launchers such
 * as `npm`, `node --run`, `timeout`, `sudo` and `tini` are skipped. A shell is skipped too, unless it has a `trap` for
 * that signal. Such a shell gets the signal, and must forward it. A trap that also handles `TERM` or
 * `INT`, or that calls `exit`, counts only if no program below the shell handles the signal. A trap that cleans up
 * never counts: it also handles `EXIT`, or it also handles `TERM` or `INT` and calls `exit` or `kill`.
 *
 * After two seconds, `leastwise status` reports the task as held back, for as long as one of these cases lasts:
 *
 * - **A program does not handle the signal,** even if another program of the task does. The program gets the signal as
 *   soon as the program has a handler. Tools such as `sleep`, `tee` and `cat` never cause this report.
 * - **A shell defers its trap** until a command in the foreground ends. Write `COMMAND & wait`. For bash, the worker
 *   can usually find that command in the script. If the worker is not sure, it reports the task as held back.
 *
 * The worker can see that a process catches a signal, but not how the process reacts. These limits remain:
 *
 * - A program in Go or Java, or a launcher that the worker does not know, may catch the signal and then exit.
 * - A program that does not handle the signal counts as a launcher if one of its descendant processes handles the
 *   signal.
 * - If a shell catches every signal, as bash does with a trap on `EXIT`, the text of its script decides. A trap in a
 *   sourced file, or in a script that the worker may not read, is then missed. A trap in a branch or a function that
 *   the shell has not run is taken as set, and the signal ends such a bash.
 */
export interface NewTask {
  readonly nodeId?: string
  readonly zone?: string
  /** The labels that the node must have, each with this value. Labels do not limit secrets: use a zone for that. */
  readonly nodeLabels?: NodeLabels
  /** The service that the task belongs to. A secret can be restricted to certain services. */
  readonly service?: string
  /**
   * An idempotency key, which makes the call safe to repeat. While a task with this key is in the task list, the call
   * returns that task and creates no new task. This includes a task that has ended. The key can be used again after
   * `tasks.remove`, or after the task history's limit has removed the task. A key has 1 to 256 printable characters,
   * and is not secret.
   */
  readonly key?: string
  /** The name under which a node has registered the function: `node.run(NAME, fn)`. The `spec` is optional then. */
  readonly handler?: string
  /** The input for the node's task handler. It can be any JSON value. */
  readonly spec?: unknown
  /**
   * The container image that the task runs, on a node with the option `containers`. A `command` then replaces the
   * command of the image, and an environment variable cannot hold a secret.
   */
  readonly image?: string
  /** A command that the node runs without a task handler. */
  readonly command?: readonly string[]
  /**
   * Maps each file name to the secret that the task finds in that file. `SOURCE:PATH` in place of a secret's name reads
   * a value from a source, only for this task.
   */
  readonly secrets?: Readonly<Record<string, SecretFile | string>>
  /** JWTs and a certificate, with which the task logs in to other servers as its `service`. */
  readonly identity?: TaskIdentity
  /**
   * A signal, such as `SIGHUP`, that the program gets when its secrets have new values. The signal is sent only if the
   * program has a handler for it.
   */
  readonly secretSignal?: string
  /**
   * The grace period: the time that the task gets to stop, after SIGTERM or after its abort signal fires. The default
   * is ten seconds, and the maximum is one hour. With 0 the task is killed at once.
   *
   * If a shell or `npm start` has started the program, that parent process is paused until the program has ended. So
   * the parent starts no further command. The program's exit code becomes the task's exit code. A worker that runs as
   * root needs `CAP_SYS_PTRACE` to read that exit code.
   *
   * A signed task can have any grace period, unless the signature specifies a grace period.
   */
  readonly stopGraceMs?: number
  /**
   * The longest time that the task may run, counted from its start. The node then stops the task within its grace
   * period, also while no manager can be reached. The task is `failed` in any case, and its message names the limit.
   *
   * A function cannot be killed. A function that ignores its abort signal is `abandoned` after the grace period. The
   * programs that the function started are killed, and its secrets are wiped. The function keeps running, but no longer
   * counts toward the node's `maxTasks`.
   */
  readonly timeoutMs?: number
  /**
   * Configuration files by file name. `{{ FILE }}` in a template is replaced with the secret of that file name. Each
   * value is escaped for the file's format. The file extension or `format` selects the format: `json`, `yaml`, `env`,
   * `shell`, `ini`, `cnf`, `configparser`, `url`, or `none`.
   */
  readonly templates?: Readonly<Record<string, string | { readonly text: string; readonly format: string }>>
  /**
   * The environment variables of the command. `{{ FILE }}` in a value is replaced with the secret of that file name.
   * Every process that the command starts then has the secret, and crash reports often include it. To pass only the
   * path of the secret's file, use the value `/run/secrets/FILE`.
   */
  readonly env?: Readonly<Record<string, string>>
}
