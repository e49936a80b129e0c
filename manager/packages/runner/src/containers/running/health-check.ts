import { finished } from 'node:stream/promises'
import { type Clock, createDeadline } from '@leastwise/base'
import { type EngineApi, getNestedField, isSuccessStatus } from '../engine/engine-api.ts'
import { endHealthCheck, HEALTH_CHECK_MARK } from './end-health-check.ts'

/** The `HEALTHCHECK` of an image. */
export interface HealthCheck {
  readonly command: readonly string[]
  readonly intervalMs: number
  readonly timeoutMs: number
  readonly startPeriodMs: number
  readonly retries: number
}

/** Docker's defaults. */
const DEFAULT_INTERVAL_MS = 30_000
const DEFAULT_TIMEOUT_MS = 30_000
const DEFAULT_RETRIES = 3
/** The longest pause between checks while a container starts. So a long interval does not delay an update. */
const STARTING_INTERVAL_MS = 1000
/** An image cannot make the worker ask the engine more often, or set a timer that is too long. */
const SHORTEST_TIME_MS = 100
const LONGEST_TIME_MS = 86_400_000
const END_CHECK_TIMEOUT_MS = 3000

const wordsOf = (value: unknown): readonly string[] => (Array.isArray(value) ? value.map(String) : [])

/** Reads the health check from the `Config` of an image; null if the image has none. */
export function readHealthCheck(config: unknown): HealthCheck | null {
  const [kind, ...words] = wordsOf(getNestedField(config, 'Healthcheck', 'Test'))
  if ((kind !== 'CMD' && kind !== 'CMD-SHELL') || words.length === 0) return null
  const read = (name: string): number | null => {
    const value = getNestedField(config, 'Healthcheck', name)
    return typeof value === 'number' && value > 0 ? value : null
  }
  const readMs = (name: string, preset: number): number => {
    const nanoseconds = read(name)
    return nanoseconds === null ? preset : Math.min(Math.max(nanoseconds / 1e6, SHORTEST_TIME_MS), LONGEST_TIME_MS)
  }
  const ownShell = wordsOf(getNestedField(config, 'Shell'))
  const shell = ownShell.length > 0 ? ownShell : ['/bin/sh', '-c']
  return {
    command: kind === 'CMD' ? words : [...shell, ...words],
    intervalMs: readMs('Interval', DEFAULT_INTERVAL_MS),
    timeoutMs: readMs('Timeout', DEFAULT_TIMEOUT_MS),
    startPeriodMs: readMs('StartPeriod', 0),
    retries: read('Retries') ?? DEFAULT_RETRIES,
  }
}

interface HealthWatchOptions {
  readonly api: EngineApi
  /** The name of the container. */
  readonly name: string
  readonly clock: Clock
  /** Aborts when the container has ended. */
  readonly signal: AbortSignal
}

/**
 * Lets the engine run the check once in the container, and returns whether it has passed. Returns null if the engine
 * cannot be asked. The output is dropped, because it may hold a secret.
 */
async function probe({ command, timeoutMs }: HealthCheck, options: HealthWatchOptions): Promise<boolean | null> {
  const { api, name, clock } = options
  const body = { Cmd: command, Env: [HEALTH_CHECK_MARK], AttachStdout: true, AttachStderr: true }
  const created = await api
    .call({ method: 'POST', path: `/containers/${name}/exec`, body, signal: options.signal })
    .catch(() => null)
  if (created === null) return null
  if (!isSuccessStatus(created.status)) return false
  const path = `/exec/${String(getNestedField(created.body, 'Id'))}`
  using deadline = createDeadline(options.signal, timeoutMs, clock)
  const { signal } = deadline
  try {
    await finished((await api.stream({ method: 'POST', path: `${path}/start`, body: {}, signal })).resume())
    for (;;) {
      const { body: exec } = await api.call({ method: 'GET', path: `${path}/json`, signal })
      if (getNestedField(exec, 'Running') !== true) return getNestedField(exec, 'ExitCode') === 0
      await clock.sleep(SHORTEST_TIME_MS, { signal })
    }
  } catch {
    if (!signal.aborted) return null
    using patience = createDeadline(options.signal, END_CHECK_TIMEOUT_MS, clock)
    await endHealthCheck(api, name, path, patience.signal)
    return false
  }
}

/**
 * Checks a container by Docker's rules until it ends, and reports each verdict. The engine's own scheduling of checks
 * is not used, because the engine would write their output to its disk.
 *
 * A container is healthy when a check passes. It is unhealthy after `retries` failures in a row. Before the first pass,
 * it is unhealthy only after its start period and `retries` intervals.
 */
export async function watchHealth(
  check: HealthCheck,
  options: HealthWatchOptions,
  onVerdict: (isHealthy: boolean) => void,
): Promise<void> {
  const { intervalMs, retries, startPeriodMs } = check
  const { clock, signal } = options
  const startsUntil = clock.now() + startPeriodMs + retries * intervalMs
  let isStarting = true
  let failures = 0
  while (!signal.aborted) {
    const hasPassed = await probe(check, options)
    if (hasPassed !== null) failures = hasPassed ? 0 : failures + 1
    isStarting &&= hasPassed !== true && clock.now() < startsUntil
    if (hasPassed === true || (!isStarting && failures >= retries)) onVerdict(failures === 0)
    const pauseMs = isStarting ? Math.min(intervalMs, STARTING_INTERVAL_MS) : intervalMs
    await clock.sleep(pauseMs, { signal }).catch(() => undefined)
  }
}
