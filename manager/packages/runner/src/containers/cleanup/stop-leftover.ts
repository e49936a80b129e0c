import { type Clock, createDeadline } from '@leastwise/base'
import { type EngineApi, getNestedField, parseJsonOrNull, readLines } from '../engine/engine-api.ts'
import { signalNumberOf } from '../running/container-signals.ts'
import { STOP_SCRIPT_NAME, stopProgramsBehindShell } from '../running/stop-behind-shell.ts'

interface StopLeftoverOptions {
  readonly api: EngineApi
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** Whether somebody has begun to stop a container. Some programs take a second stop signal as an order to quit at once. */
async function isStopping(id: string, stopSignal: number, { api, clock, signal }: StopLeftoverOptions) {
  const query = { since: '1', until: (clock.now() / 1000).toFixed(3), filters: JSON.stringify({ container: [id] }) }
  const response = await api.stream({ method: 'GET', path: '/events', query, signal })
  let isFound = false
  for await (const line of readLines(response)) {
    const event = parseJsonOrNull(line)
    const action = String(getNestedField(event, 'Action'))
    const sent = Number(getNestedField(event, 'Actor', 'Attributes', 'signal'))
    isFound ||= action === 'kill' ? sent === stopSignal : action.includes(STOP_SCRIPT_NAME)
  }
  return isFound
}

/**
 * Gives the container of a dead worker its stop signal. Resolves when the container has ended, or when its grace period
 * is over. Never rejects: the removal of the container follows.
 */
export async function stopLeftover(name: string, options: StopLeftoverOptions): Promise<void> {
  const { api, clock } = options
  const path = `/containers/${name}`
  try {
    const { body } = await api.call({ method: 'GET', path: `${path}/json`, signal: options.signal })
    const graceMs = 1000 * Number(getNestedField(body, 'Config', 'StopTimeout'))
    if (getNestedField(body, 'State', 'Running') !== true || !(graceMs > 0)) return
    const named = getNestedField(body, 'Config', 'StopSignal')
    const stopSignal = signalNumberOf(typeof named === 'string' && named !== '' ? named : 'SIGTERM')
    using grace = createDeadline(options.signal, graceMs, clock)
    const { signal } = grace
    if (!(await isStopping(String(getNestedField(body, 'Id')), stopSignal, { ...options, signal }))) {
      await stopProgramsBehindShell(api, { name, stopSignal }, signal)
      await api.call({ method: 'POST', path: `${path}/kill`, query: { signal: String(stopSignal) }, signal })
    }
    await api.call({ method: 'POST', path: `${path}/wait`, signal }, graceMs)
  } catch {
    // The grace period is over, or the engine is unreachable.
  }
}
