import { type EngineApi, getNestedField, isSuccessStatus } from '../engine/engine-api.ts'
import { isProcessVisible } from './container-process.ts'

/** The variable that marks the processes of health checks. A check's child processes inherit it. */
export const HEALTH_CHECK_MARK = 'LEASTWISE_HEALTH_CHECK=1'

/** Runs in the container, and kills each process with the mark. It uses only the shell. */
const KILL_SCRIPT = `for process in /proc/[0-9]*; do
  while read -r line || [ -n "$line" ]; do
    case $line in *"$1"*) kill -KILL "\${process#/proc/}"; break ;; esac
  done <"$process/environ"
done`

/**
 * Kills the health checks in a container, because the engine has no call for that. An image without `/bin/sh` needs a
 * worker that can see and signal the check's process. Never rejects.
 *
 * @param execPath - The path of the check in the engine's API.
 */
export async function endHealthCheck(
  api: EngineApi,
  name: string,
  execPath: string,
  signal: AbortSignal,
): Promise<void> {
  try {
    const body = { Cmd: ['/bin/sh', '-c', KILL_SCRIPT, 'leastwise-end-check', HEALTH_CHECK_MARK], AttachStdout: true }
    const created = await api.call({ method: 'POST', path: `/containers/${name}/exec`, body, signal })
    const path = `/exec/${String(getNestedField(created.body, 'Id'))}/start`
    if (isSuccessStatus(created.status)) await api.call({ method: 'POST', path, body: {}, signal })
    const { body: exec } = await api.call({ method: 'GET', path: `${execPath}/json`, signal })
    const [id, pid, isRunning] = ['ContainerID', 'Pid', 'Running'].map((field) => getNestedField(exec, field))
    if (
      isRunning === true &&
      typeof id === 'string' &&
      id !== '' &&
      typeof pid === 'number' &&
      isProcessVisible({ id, pid })
    )
      process.kill(pid, 'SIGKILL')
  } catch {
    // The engine is unreachable, the container has ended, or the process belongs to another user.
  }
}
