import { finished } from 'node:stream/promises'
import { type EngineApi, getNestedField, isSuccessStatus } from '../engine/engine-api.ts'

/**
 * Runs in the container, with the number of the stop signal as its argument. It uses only `sleep` and the shell.
 *
 * A wrapper is a shell without a trap for the signal, or a package manager, that has children. The signal would end a
 * wrapper at once, and the container with it. So the wrappers are paused, and the programs below them get the signal.
 * Programs with a handler come first, because the others may carry their output, as `tee` does. The wrappers get the
 * signal when all programs have ended.
 *
 * Bash with a trap for `EXIT` catches every fatal signal, also signal 26, and then ends. So it counts as a wrapper.
 */
const STOP_SCRIPT = `signal=$1 table= wrappers= handlers= others=
for process in /proc/[0-9]*; do
  line=
  read -r line <"$process/cmdline"
  while read -r key value; do
    case $key in Name:) name=$value ;; PPid:) parent=$value ;; SigCgt:) caught=0x\${value#????????} ;; esac
  done <"$process/status" || continue
  kind=plain
  [ $((caught >> (signal - 1) & 1)) = 0 ] || kind=handler
  line=\${line#/usr} line=\${line#/local} line=\${line#/bin/}
  case $kind:$line in
    plain:sh* | plain:ash* | plain:[bd]ash* | *:npm* | *:node*/yarn* | *:node*/pnpm*) kind=wrapper ;;
    handler:bash*) [ $((caught >> 25 & 1)) = 0 ] || kind=wrapper ;;
  esac
  case $name in docker-init | tini | tini-static | dumb-init | catatonit) kind=init ;; esac
  [ "$parent" = 0 ] && [ "$process" != /proc/1 ] || table="$table $parent:\${process#/proc/}:$kind"
done
visit() {
  for entry in $table; do
    case $entry in "$1":*) ;; *) continue ;; esac
    pid=\${entry#*:} pid=\${pid%:*}
    case $entry:$table in
      *:init:" "*) visit $pid ;;
      *:wrapper:*" $pid:"*) wrappers="$wrappers $pid"; visit $pid ;;
      *:handler:" "*) handlers="$handlers $pid" ;;
      *) others="$others $pid" ;;
    esac
  done
}
pause() { sleep 0.1 || sleep 1; }
stop() {
  [ $# = 0 ] && return
  kill -$signal "$@"
  for pid; do
    while read -r line <"/proc/$pid/stat"; do case $line in *") Z "*) break ;; esac; pause; done
  done
}
visit 0
[ -n "$wrappers" ] || exit
kill -STOP $wrappers
stop $handlers
[ -z "$others" ] || pause
stop $others
kill -$signal $wrappers
kill -CONT $wrappers`

export const STOP_SCRIPT_NAME = 'leastwise-stop'

/** The command that runs the script. The number of the signal follows it. */
export const STOP_COMMAND: readonly string[] = ['/bin/sh', '-c', STOP_SCRIPT, STOP_SCRIPT_NAME]

/** The script reads the lower half of a signal mask. */
export const MAX_SIGNAL_NUMBER = 31

/**
 * Stops the programs that a shell has started in a container, and resolves when they have ended. It does nothing if the
 * container has no such programs or no `/bin/sh`. Never rejects: the stop signal for the first process follows.
 */
export async function stopProgramsBehindShell(
  api: EngineApi,
  { name, stopSignal }: { readonly name: string; readonly stopSignal: number },
  signal: AbortSignal,
): Promise<void> {
  if (!(stopSignal <= MAX_SIGNAL_NUMBER)) return
  try {
    const body = { Cmd: [...STOP_COMMAND, String(stopSignal)], AttachStdout: true }
    const created = await api.call({ method: 'POST', path: `/containers/${name}/exec`, body, signal })
    if (!isSuccessStatus(created.status)) return
    const path = `/exec/${String(getNestedField(created.body, 'Id'))}/start`
    await finished((await api.stream({ method: 'POST', path, body: {}, signal })).resume())
  } catch {
    // The engine is unreachable, or the container has ended.
  }
}
