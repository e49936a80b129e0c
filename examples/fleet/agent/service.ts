// The service finds its secret in the file `$LEASTWISE_SECRETS_DIR/secret`. A new value replaces that file.
import { setTimeout as sleep } from 'node:timers/promises'
import type { StartingTask } from 'leastwise/secrets/node'
import { log } from './log.ts'

const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 30_000

const SAMPLE_SERVICE = `
  while true; do
    secret=$(cat "$LEASTWISE_SECRETS_DIR/secret")
    [ "$secret" = "$previous" ] || echo "service: has read a new secret"
    previous=$secret
    sleep 1
  done`

/** A task ends when this function returns. So the function restarts the service itself, also while the server is down. */
export async function keepServiceRunning(task: StartingTask, service: readonly string[]): Promise<void> {
  const [command = 'sh', ...args] = service.length > 0 ? service : ['sh', '-c', SAMPLE_SERVICE]
  let pauseMs = FIRST_PAUSE_MS
  for (;;) {
    const startedAt = performance.now()
    const { exited } = await task.start(command, args, { stdio: ['ignore', 'inherit', 'inherit'] })
    log('the service has started')
    const { code, signal } = await exited
    if (task.signal.aborted) return

    const hasRunLong = performance.now() - startedAt > LONGEST_PAUSE_MS
    if (hasRunLong) pauseMs = FIRST_PAUSE_MS
    log(`the service has ended with ${String(signal ?? code)}, and starts again in ${pauseMs / 1000} s`)
    const isStopping = await sleep(pauseMs, false, { signal: task.signal }).catch(() => true)
    if (isStopping) return
    pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)
  }
}
