import { constants } from 'node:os'
import { type EngineApi, getNestedField, isSuccessStatus, parseJsonOrNull, readLines } from '../engine/engine-api.ts'

/** The number of `SIGRTMIN`, as Docker counts it. */
const FIRST_REAL_TIME_SIGNAL = 34

/** Returns the number of a signal such as `SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`; NaN for an unknown one. */
export function signalNumberOf(signal: string): number {
  const name = signal.toUpperCase().replace(/^SIG/, '')
  if (name.startsWith('RTMIN')) return FIRST_REAL_TIME_SIGNAL + Number(name.slice('RTMIN'.length))
  return (constants.signals as Partial<Record<string, number>>)[`SIG${name}`] ?? Number(name)
}

/**
 * Follows the engine's events for one container. The exit code alone does not show whether the engine has stopped a
 * container, because many programs exit with 0 at their stop signal.
 *
 * @param onSignal - Called for each signal that the engine sends to the container.
 * @returns `ended`, which resolves when all signals before the container's end are reported, or when the engine reports
 * no events.
 */
export async function watchContainerSignals(
  api: EngineApi,
  { id, onSignal }: { readonly id: string; readonly onSignal: (signal: number) => void },
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  // With `since`, the engine repeats the events that came before this request.
  const query = { since: '1', filters: JSON.stringify({ container: [id], event: ['kill', 'die'] }) }
  const response = await api.stream({ method: 'GET', path: '/events', query, signal })
  const read = async (): Promise<void> => {
    if (!isSuccessStatus(response.statusCode)) return
    for await (const line of readLines(response)) {
      const event = parseJsonOrNull(line)
      if (getNestedField(event, 'Action') === 'die') return
      onSignal(Number(getNestedField(event, 'Actor', 'Attributes', 'signal')))
    }
  }
  const close = (): void => {
    response.destroy()
  }
  return { ended: read().then(close, close) }
}
