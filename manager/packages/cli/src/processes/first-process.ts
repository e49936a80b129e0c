import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { SignalStandIns } from '@leastwise/runner/run-program'

const SHELL = '/bin/sh'
/** Holds the variables whose names a shell would drop, such as `node.name`, as JSON. */
const CARRIED_VARIABLES = 'LEASTWISE_CARRIED_VARIABLES'

/**
 * A terminal sends these signals to all processes, and a container engine sends them to process 1 alone, as the stop
 * signal of an image. The shell cannot tell the two apart. So in a terminal it passes each on as another signal.
 */
const STAND_INS: SignalStandIns = [
  ['SIGINT', 'SIGVTALRM'],
  ['SIGQUIT', 'SIGIO'],
  ['SIGWINCH', 'SIGURG'],
]

const STAND_IN_TRAPS = STAND_INS.map(
  ([name, standIn]) => `trap "again=1; kill -${constants.signals[standIn]} $! 2>/dev/null" ${name.slice(3)}`,
).join('; ')

/** Until the shell passes signals on, a stop signal ends it. */
const EARLY_TRAPS = (['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM'] as const)
  .map((name) => `trap 'exit ${128 + constants.signals[name]}' ${name.slice(3)}`)
  .join('; ')

/**
 * Runs its arguments, passes signals on, and reaps orphaned processes. The second line leaves out the signals that a
 * terminal sends to all processes. Without descriptor 3, a background command would lose its standard input.
 */
const INIT_SCRIPT = `${EARLY_TRAPS}
if (: </dev/tty) 2>/dev/null; then init_more=; else init_more='INT QUIT TSTP TTIN TTOU WINCH'; fi
exec 3<&0
"$@" <&3 3<&- &
for name in ABRT ALRM HUP PWR TERM USR1 USR2 $init_more; do trap "again=1; kill -$name $! 2>/dev/null" "$name"; done
[ -n "$init_more" ] || { ${STAND_IN_TRAPS}; }
while :; do
  again=
  wait $!
  status=$?
  [ -n "$again" ] && [ "$status" -gt 128 ] || exit "$status"
done`

/**
 * Process 1 inherits all orphaned processes, and Node reaps only its own children. So process 1 is replaced by a shell,
 * which starts this command again.
 *
 * @returns the stand-ins that this process may get from that shell.
 */
export async function leaveProcessOneToShell(): Promise<SignalStandIns> {
  const { argv, env, execArgv, execPath } = process
  const isBelowShell = process.ppid === 1 && CARRIED_VARIABLES in env
  if (isBelowShell) Object.assign(env, JSON.parse(env[CARRIED_VARIABLES] ?? '{}'))
  Reflect.deleteProperty(env, CARRIED_VARIABLES)
  if (process.pid !== 1 || !existsSync(SHELL)) return isBelowShell ? STAND_INS : []
  const dropped = Object.entries(env).filter(([name]) => !/^[A-Za-z_]\w*$/.test(name))
  // A signal that has arrived must reach its listener first. Node looks for signals between two turns.
  await nextTurn()
  await nextTurn()
  process.execve?.(SHELL, ['sh', '-c', INIT_SCRIPT, 'sh', execPath, ...execArgv, ...argv.slice(1)], {
    ...env,
    [CARRIED_VARIABLES]: JSON.stringify(Object.fromEntries(dropped)),
  })
  return []
}
