import { existsSync } from 'node:fs'

const SHELL = '/bin/sh'
/** Holds the variables whose names a shell would drop, such as `node.name`, as JSON. */
const CARRIED_VARIABLES = 'LEASTWISE_CARRIED_VARIABLES'

/**
 * Runs its arguments, passes signals on, and reaps orphaned processes. The first line leaves out the signals that a
 * terminal sends to all processes. Without descriptor 3, a background command would lose its standard input.
 */
const INIT_SCRIPT = `if (: </dev/tty) 2>/dev/null; then init_more=; else init_more='INT QUIT TSTP TTIN TTOU WINCH'; fi
exec 3<&0
"$@" <&3 3<&- &
for name in ABRT ALRM HUP PWR TERM USR1 USR2 $init_more; do trap "again=1; kill -$name $! 2>/dev/null" "$name"; done
[ -n "$init_more" ] || trap again=1 INT QUIT
while :; do
  again=
  wait $!
  status=$?
  [ -n "$again" ] && [ "$status" -gt 128 ] || exit "$status"
done`

/**
 * Process 1 inherits all orphaned processes, and Node reaps only its own children. So process 1 is replaced by a shell,
 * which starts this command again. That needs `process.execve` of Node 22.15. Without it, this process continues.
 */
export function leaveProcessOneToShell(): void {
  const { argv, env, execArgv, execPath } = process
  if (process.ppid === 1) Object.assign(env, JSON.parse(env[CARRIED_VARIABLES] ?? '{}'))
  Reflect.deleteProperty(env, CARRIED_VARIABLES)
  if (process.pid !== 1 || !existsSync(SHELL)) return
  const dropped = Object.entries(env).filter(([name]) => !/^[A-Za-z_]\w*$/.test(name))
  const { execve } = process as { readonly execve?: (file: string, args: string[], env: NodeJS.ProcessEnv) => never }
  execve?.(SHELL, ['sh', '-c', INIT_SCRIPT, 'sh', execPath, ...execArgv, ...argv.slice(1)], {
    ...env,
    [CARRIED_VARIABLES]: JSON.stringify(Object.fromEntries(dropped)),
  })
}
