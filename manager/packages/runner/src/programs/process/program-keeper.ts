// Ends a program without isolation if this process dies. The keeper is a shell that outlives this process.

import { SECRETS_DIR_VARIABLE } from '@leastwise/worker/isolation/isolation-request.ts'
import { startKeeper } from '@leastwise/worker/processes/process-watch.ts'

/** The keeper of one program. It must be started before that program. */
export interface ProgramKeeper {
  /** Tells the keeper the pid of the program. */
  readonly watch: (pid: number) => void
  /** Ends the keeper, which then kills nothing. */
  readonly dismiss: () => void
}

/**
 * `end_program PID` kills a process, its descendants and its process group. It stops each process first, so that the
 * process starts no further child.
 */
const END_PROGRAM = `end() {
  kill -STOP "$1" || return
  for child in $(cat /proc/"$1"/task/*/children); do end "$child"; done
  kill -KILL "$1"
}
end_program() {
  end "$1"
  kill -KILL "-$1"
}`

/**
 * `has_variable PID VARIABLE` tells whether the environment of a process has the line `VARIABLE`. It tries again if the
 * environment reads as empty, as it does while the process executes another program.
 */
const HAS_VARIABLE = `has_variable() {
  tries=0
  while lines=$(tr '\\0' '\\n' <"/proc/$1/environ") && [ -z "$lines" ] && [ $((tries += 1)) -lt 50 ]; do
    sleep 0.01
  done
  case "\n$lines\n" in *"\n$2\n"*) return 0 ;; esac
  return 1
}`

/**
 * A program runs before Node returns its pid, and this process can be killed in between. `end_unnamed VARIABLE` finds
 * such a program, and the orphans that it has left. It ends each process that meets three conditions:
 *
 * - It is not older than the keeper.
 * - Its parent is the keeper's parent. That is this process, or the process that has adopted both.
 * - Its environment has the line `VARIABLE`.
 *
 * `inspect PID` reads the parent and the start time, which are fields 2 and 20 after the name in `stat`.
 */
const END_UNNAMED = `inspect() {
  IFS= read -r stat <"/proc/$1/stat" || return
  set -- \${stat##*) }
  parent=$2 began=\${20}
}
end_unnamed() {
  for path in /proc/[0-9]*; do
    pid=\${path#/proc/}
    inspect "$pid" || continue
    its_parent=$parent it_began=$began
    inspect $$ && [ "$it_began" -ge "$began" ] || continue
    [ "$its_parent" = "$PPID" ] || [ "$its_parent" = "$parent" ] || continue
    has_variable "$pid" "$1" && end_program "$pid"
  done
}`

/**
 * The script reads the pid of the program, and exits at an empty line. If its input closes instead, this process has
 * ended. `$1` is the variable by which the program can be found without its pid, or empty.
 */
const SCRIPT = `trap '' HUP INT TERM
${END_PROGRAM}
${HAS_VARIABLE}
${END_UNNAMED}
if read -r program; then
  [ -z "$program" ] || read -r over || end_program "$program"
elif [ -n "$1" ]; then
  end_unnamed "$1"
fi`

/** Starts the keeper for a program that will get the environment `env`. */
export function startProgramKeeper(sh: string, env: NodeJS.ProcessEnv): ProgramKeeper {
  const directory = env[SECRETS_DIR_VARIABLE]
  const variable = directory === undefined ? '' : `${SECRETS_DIR_VARIABLE}=${directory}`
  const { stdin } = startKeeper(sh, ['-c', SCRIPT, 'sh', variable])
  return {
    watch: (pid) => void stdin?.write(`${pid}\n`),
    dismiss: () => void stdin?.end('\n'),
  }
}
