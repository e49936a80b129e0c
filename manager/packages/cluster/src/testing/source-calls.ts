import { setTimeout as pause } from 'node:timers/promises'
import type { SecretSource, SourcesByName } from '@leastwise/manager'

/**
 * Tracks the calls that the managers of a testbed make to their secret sources. A source answers in real time, so the
 * test clock waits for each call before advancing. Otherwise the call would time out.
 */
export interface SourceCallTracker {
  /** Wraps the sources, so that their calls are tracked. */
  readonly watch: (sources: SourcesByName) => SourcesByName
  /**
   * Tracks a call that takes real time but does not go to a secret source, such as the request for a task's identity.
   */
  readonly track: <Result>(key: string, call: () => Result) => Promise<Awaited<Result>>
  /** Resolves when each tracked call has ended, or has run longer than its time limit. */
  readonly settled: () => Promise<void>
}

/** How long to wait for a call, in real time. A slower call is assumed to hang, or to wait for the test clock. */
const SOURCE_CALL_WAIT_MS = 2000
/** How long to wait for a call, in real time, if the previous call with the same arguments was too slow. */
const SLOW_SOURCE_CALL_WAIT_MS = 20

const TRACKED_SOURCE_METHODS = ['read', 'readGroup', 'lease', 'renew', 'revoke', 'locate', 'renewAccess'] as const

export function createSourceCallTracker(): SourceCallTracker {
  const open = new Set<{ readonly key: string; readonly giveUpAt: number }>()
  const slow = new Set<string>()

  const track = async <Result>(key: string, run: () => Result): Promise<Awaited<Result>> => {
    const call = { key, giveUpAt: performance.now() + (slow.has(key) ? SLOW_SOURCE_CALL_WAIT_MS : SOURCE_CALL_WAIT_MS) }
    open.add(call)
    try {
      return await run()
    } finally {
      if (open.delete(call)) slow.delete(key)
    }
  }

  const watchOne = (name: string, source: SecretSource): SecretSource => {
    const invoke = (member: string, given: readonly unknown[]): unknown =>
      Reflect.apply(Reflect.get(source, member) as () => unknown, source, given)
    const has = (member: string): boolean => typeof Reflect.get(source, member) === 'function'
    const counted =
      (member: string) =>
      async (...given: readonly unknown[]): Promise<unknown> =>
        await track(JSON.stringify([name, member, given.slice(0, -1)]), () => invoke(member, given))
    return {
      ...Object.fromEntries(TRACKED_SOURCE_METHODS.filter(has).map((member) => [member, counted(member)])),
      ...(has('groupOf') ? { groupOf: (path: string) => invoke('groupOf', [path]) } : {}),
    } as SecretSource
  }

  return {
    watch: (sources) => {
      const watched = new Map(Object.entries(sources).map(([name, source]) => [source, watchOne(name, source)]))
      return Object.fromEntries(Object.entries(sources).map(([name, source]) => [name, watched.get(source) ?? source]))
    },
    track,
    settled: async () => {
      while (open.size > 0) {
        await pause(1)
        for (const call of open) {
          if (performance.now() < call.giveUpAt) continue
          open.delete(call)
          slow.add(call.key)
        }
      }
    },
  }
}
