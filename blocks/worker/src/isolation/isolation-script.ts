// The shell scripts that run inside a task's new namespaces, before its program: the parts that all views share, and the
// last script, which starts the program.
//
// A view is the file system that a task sees. `open-view.ts` and `closed-view-script.ts` have the script of each view.
//
// The script of a view runs as the first process in the namespaces, before any privilege is dropped. All scripts get
// their input as positional arguments, or in environment variables with fixed names. User input is never part of a
// script's text.

import { spawnSync } from 'node:child_process'
import { withoutPrototype } from '@leastwise/base'

/**
 * Finds a descriptor for the script's own use. An open one is a further stream of the task, such as Node's IPC. A shell
 * can name only those below 10, so the task loses descriptor 4 if all are open.
 */
export const FIND_SPARE = 'for spare in 9 8 7 6 5 3 4; do true 2>/dev/null <&"$spare" || break; done'

/**
 * An option of `env` since coreutils 8.31, which BusyBox lacks. A background command ignores SIGINT and SIGQUIT, and
 * `unshare` 2.36 and 2.37 leaves SIGTERM ignored. `trap` cannot undo that.
 */
export const RESET_SIGNALS = '--default-signal=INT,QUIT,TERM'

/** The exit code of `env` with that option. It is null while `env` has not run, as when no process could be started. */
let statusOfEnv: number | null = null

/** Returns the step that puts `env` with `RESET_SIGNALS` before the command, or nothing if `env` lacks that option. */
function resetSignals(): string {
  statusOfEnv ??= spawnSync('/usr/bin/env', [RESET_SIGNALS], { stdio: 'ignore', env: withoutPrototype({}) }).status
  // The view may hide `env`.
  return statusOfEnv === 0 ? `[ ! -x /usr/bin/env ] || set -- /usr/bin/env ${RESET_SIGNALS} "$@"` : ''
}

/**
 * Runs the remaining arguments: the command that drops privileges and starts the task. The shell stays as process 1,
 * for three reasons:
 *
 * - It reaps orphaned processes.
 * - The task keeps the default actions for signals, which process 1 does not have.
 * - When the shell ends, the kernel kills all processes of the task.
 *
 * The steps after `cd` are:
 *
 * 1. If `env` knows `RESET_SIGNALS`, `set --` puts `env` with that option before the command.
 * 2. `trap` catches the signals, and does nothing on them. `process-tree.ts` takes the trap on USR2 as the sign that
 *    the mounts are done.
 * 3. The task starts in the background, where a shell would give it `/dev/null` as input. So the first `eval` copies
 *    the input to the spare descriptor, and the second starts the task with that copy as its input. The third closes
 *    the shell's own copies. `eval` is needed because the number of the descriptor is in a variable.
 * 4. The loop waits for the task, and exits with its status. A trapped signal interrupts `wait`, so the loop waits
 *    again while the task lives.
 */
export const runAsFirstProcess = (): string => `cd /
${resetSignals()}
trap : HUP INT QUIT TERM USR1 USR2
eval "exec $spare<&0"
eval '"$@"' "<&$spare $spare<&- &"
task=$!
eval "exec $spare<&- </dev/null"
while :; do
  status=0
  wait "$task" 2>/dev/null || status=$?
  kill -0 "$task" 2>/dev/null || exit "$status"
done`

/** SQLite keeps its newest records in files with these suffixes, beside its database. */
export const SIDE_SUFFIXES: readonly string[] = ['-wal', '-shm', '-journal']

/**
 * Covers the side files of the hidden file `$1`. They may vanish at any moment, so a failure is accepted. A link there
 * is not SQLite's, and may lead anywhere.
 */
export const hideSideFiles = (cover: string): string => `for each in ${SIDE_SUFFIXES.join(' ')}; do
  [ ! -f "$1$each" ] || [ -L "$1$each" ] || "$mount" -n --bind -o ro ${cover} "$1$each" 2>/dev/null || :
done`

/** The option of mount(8) that creates a missing mount point. */
export const MADE = 'X-mount.mkdir'

/** Formats one line of fstab(5). ASCII white space separates the fields, so it is escaped inside a field. */
export const mountLine = (source: string, target: string, type: string, options: string): string =>
  [source, target, type, options]
    .map((field) =>
      field.replace(/[\t-\r \\#]/g, (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`),
    )
    .join(' ')

/** The prefix of the variables that carry the task's environment through the privileged steps of its start. */
export const CARRIER = 'LEASTWISE_CARRIED_'

/**
 * This variable may name a descriptor. The last script writes a line to it when the isolation is complete, and closes
 * it. `watched-start.ts` waits for that line.
 */
export const READY = 'LEASTWISE_CARRIED_READY'
const SAY_READY = `[ -z "$${READY}" ] || eval "echo >&$${READY}; exec $${READY}>&-"; unset ${READY}`

/** Renames the task's environment variables, so that they have no effect on the privileged steps of its start. */
export function carried(env: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(env).map(([name, value], at) => [`${CARRIER}${at}`, `${name}=${value}`]))
}

/**
 * Returns the shell script that restores the task's environment and runs its command. The script runs as the task's
 * user, after all privileges are dropped. So a variable of the task, such as a loader path or a shell's startup file,
 * cannot affect the privileged steps. The script has no variable of its own that the task could overwrite.
 *
 * @param count - The number of environment variables. The script depends on nothing else.
 */
export function launchScript(count: number): string {
  const steps = Array.from({ length: count }, (_, at) => `export "$${CARRIER}${at}"; unset ${CARRIER}${at}`)
  return ['unset PATH PWD OLDPWD', ...steps, SAY_READY, 'exec "$@"'].join('\n')
}
