/** One version of a secret's value, which stays when the secret is updated. */
export interface PinnedSecret {
  readonly name: string
  readonly version: number
}

/** A secret's file with a version, an owner or a mode. Give the name alone as a string if you need none of them. */
export interface SecretFile extends Partial<PinnedSecret> {
  readonly name: string
  /** The owner of the file. The user of the task unless given. */
  readonly uid?: number
  readonly gid?: number
  /** `0o400` unless given. */
  readonly mode?: number
}

/**
 * A new task for one node, or for the ready worker with the fewest tasks, of a zone or of all.
 *
 * In a `.env` template, the worker chooses the quotes, so that `node --env-file`, `dotenv` and a shell read the same
 * value. Write `PASSWORD={{ db }}` or `PASSWORD="{{ db }}"`: both give the same.
 *
 * - **A value that those readers read differently,** such as `A=x password={{ db }}` without quotes, can hold only a
 *   secret of letters, digits and `% + , - . / : = @ _`.
 * - **A file that only a shell reads** can hold every value with the format `shell`. That is also the format if the
 *   command of the task has `. "$LEASTWISE_SECRETS_DIR/FILE"` or the like, and names neither `--env-file` nor `dotenv`.
 * - **A value with a variable,** such as `"u:{{ db }}@${HOST}"`, cannot hold a secret with `"`, `$`, `\` or a backtick.
 * - **A file with syntax of a shell,** such as `set -a`, refuses only a zero byte.
 *   A value that does not suit all three readers is written for the shell.
 * - **A worker of release 0.2** writes single quotes for a shell. Node and `dotenv` then misread a value with an
 *   apostrophe.
 *
 * Without quotes, the format `ini` takes only values that Python's `configparser` and other programs read alike. Double
 * quotes hold more, but `configparser` keeps them as a part of the value. For Python, leave the quotes out and give the
 * format `configparser`. It writes `%` as `%%`, as `ConfigParser` expects and `RawConfigParser` does not. A worker of
 * release 0.2 does not know that format.
 *
 * The `secretSignal` goes to the uppermost programs of the task that handle it, also to those that a function has
 * started. Each answers for the processes below it. Launchers such as `npm`, `node --run`, `timeout`, `sudo` and `tini`
 * are passed over. So is a shell, unless it has a `trap` for that signal: then it gets the signal, and has to pass it
 * on. A trap does not count if it also serves `TERM`, `INT` or `EXIT`, or if it has `exit`
 * and the shell runs a program.
 *
 * After two seconds, `leastwise status` names the task as held back in these cases, until they are over:
 *
 * - **A program does not handle the signal,** also if another one beside it does. It gets the signal once it handles
 *   it. Tools such as `sleep`, `tee` and `cat` hold nothing back.
 * - **A shell defers its trap** until a command in the foreground ends. Write `COMMAND & wait`. For bash,
 *   the worker mostly reads from the script which command that is, and holds the task back in doubt.
 *
 * The worker sees that a process catches a signal, and not what it does then. These limits remain:
 *
 * - A program in Go or Java, or a launcher that the worker does not know, may catch the signal only to end.
 * - A program that does not handle the signal counts as a launcher if a program below it does.
 * - If a shell also catches `TERM`, as bash does with a trap on `EXIT`, the text of its script decides. A trap in a
 *   sourced file, or in a script that the worker may not read, is then missed. A trap in a branch or a function that
 *   the shell has not run is taken as set, and the signal ends such a bash.
 */
export interface NewTask {
  readonly nodeId?: string
  readonly zone?: string
  /** The service of the task. A secret can be for certain services alone. */
  readonly service?: string
  /** Input for the function of the node: any JSON. */
  readonly spec?: unknown
  /** A command that the node starts by itself. */
  readonly command?: readonly string[]
  /** Names of secrets by the names of the files in which the task finds them; `SOURCE:PATH` stands for a value that this task alone gets from a source. */
  readonly secrets?: Readonly<Record<string, SecretFile | string>>
  /** Sent to the program when its secrets have new values, such as `SIGHUP`, and only if the program handles that signal. */
  readonly secretSignal?: string
  /**
   * When the task is stopped, it has so long after SIGTERM or the abort of its signal. Ten seconds unless given, at
   * most one hour; 0 kills at once.
   *
   * A shell or `npm start` around the program is paused until the program has ended, so it starts no further command.
   * The task has the program's exit code; a worker that is root needs `CAP_SYS_PTRACE` to read it there. Signed work
   * needs no signature for this field.
   */
  readonly stopGraceMs?: number
  /**
   * Configuration files by their names, in which the secrets stand as `{{ FILE }}`. Each value is escaped for the format, which the end of the name tells, or `format`:
   * `json`, `yaml`, `env`, `shell`, `ini`, `cnf`, `configparser`, `url`, or `none`.
   */
  readonly templates?: Readonly<Record<string, string | { readonly text: string; readonly format: string }>>
  /**
   * Variables of the command. `{{ FILE }}` stands for the secret itself: every process that the command starts then has it, and crash reports often list it.
   * `/run/secrets/FILE` tells the program where the file is.
   */
  readonly env?: Readonly<Record<string, string>>
}
