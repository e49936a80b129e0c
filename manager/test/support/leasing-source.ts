import { ClusterError } from 'leastwise'
import { Secret, SecretsError } from 'leastwise/secrets'
import type { LeasingSource } from 'leastwise/sources'

/** A source in memory that makes a value for each lease: the text at the path, with the lease's number in place of a percent sign. */
export interface TestSource extends LeasingSource {
  readonly values: Map<string, string>
  /** By its id the end of each lease that lives. */
  readonly leases: Map<string, number>
  /** While it is true nothing answers. */
  isDown: boolean
  /** While it is false no lease is renewed. */
  isRenewable: boolean
  lifetimeMs: number
}

export function leasingSource(now: () => number = Date.now): TestSource {
  let count = 0
  const answers = async (signal: AbortSignal): Promise<void> => {
    await Promise.resolve()
    signal.throwIfAborted()
    if (source.isDown) throw new ClusterError('SOURCE_FAILED', 'nothing answers')
  }
  const source: TestSource = {
    values: new Map(),
    leases: new Map(),
    isDown: false,
    isRenewable: true,
    lifetimeMs: 3_600_000,
    lease: async (path, { signal }) => {
      await answers(signal)
      const value = source.values.get(path)
      if (value === undefined) throw new SecretsError('SECRET_UNKNOWN', 'nothing is there')
      count += 1
      const id = `lease-${count}`
      source.leases.set(id, now() + source.lifetimeMs)
      return {
        id,
        value: new Secret(new TextEncoder().encode(value.replace('%', String(count)))),
        lifetimeMs: source.lifetimeMs,
      }
    },
    renew: async (id, { signal }) => {
      await answers(signal)
      if (!source.isRenewable || (source.leases.get(id) ?? 0) <= now()) return null
      source.leases.set(id, now() + source.lifetimeMs)
      return source.lifetimeMs
    },
    revoke: async (id, { signal }) => {
      await answers(signal)
      source.leases.delete(id)
    },
  }
  return source
}
