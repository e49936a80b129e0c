import { memoryLog, RaftLogError } from 'leastwise/raftlog'
import { Secret, SecretsError } from 'leastwise/secrets/parts'
import type { SecretSource } from 'leastwise/sources'
import { onTestFinished } from 'vitest'
import { inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import {
  createExternalSources,
  type ExternalSources,
} from '../../../packages/manager/src/secrets/sources/external-sources.ts'
import { secretHasValue } from '../../../packages/manager/src/state/secrets/secret-queries.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'

export const ROUND_MS = 30_000

export const secretOf = (text: string): Secret => new Secret(new TextEncoder().encode(text))

/** A source in memory with `read` alone. A function in place of a value answers the read. */
export function storingSource(values: Record<string, string | (() => Promise<string>)>) {
  const asked: string[] = []
  const read = async (path: string): Promise<Secret> => {
    asked.push(path)
    const value = values[path]
    if (value === undefined) throw new SecretsError('SECRET_UNKNOWN', 'nothing is there')
    return secretOf(typeof value === 'string' ? value : await value())
  }
  return { values, asked, read }
}

/** The part of managers that follows sources, on one log in memory and on a clock that only the test moves. */
export async function sourceBench() {
  const clock = manualClock()
  const log = await openStore(memoryLog())
  /** The ids of the secrets that got a new value, for each commit that gave any. */
  const steps: string[][] = []
  const faults = { commit: null as (() => Promise<never>) | null, maxUpdates: Infinity }
  const store: ClusterStore = {
    ...log,
    commit: async (plan) => {
      await faults.commit?.()
      let ids: string[] = []
      const state = await log.commit((current) => {
        const commands = plan(current)
        ids = commands.flatMap((one) => (one.part === 'secrets' && one.command.type === 'update' ? one.command.id : []))
        if (ids.length > faults.maxUpdates) throw new RaftLogError('ENTRY_TOO_LARGE', 'too many updates')
        return commands
      })
      if (ids.length > 0) steps.push(ids.sort())
      return state
    },
  }
  const events: unknown[] = []
  const start = (sources: Record<string, SecretSource>) => {
    const stop = new AbortController()
    const external = createExternalSources(
      sources,
      { ...clock, store, announce: (event) => events.push(event) },
      stop.signal,
    )
    const following = external.follow().catch((error: unknown) => {
      if (!stop.signal.aborted) throw error
    })
    const close = async (): Promise<void> => {
      stop.abort()
      await following
    }
    onTestFinished(close)
    return { ...external, close }
  }
  /** Creates a secret whose id is its name. */
  const create = async (external: ExternalSources, id: string, from: string): Promise<void> => {
    const { values, settle } = await external.takeForSecret(from, {})
    await settle(
      store.commit(() =>
        values.map(({ value, labels }) => ({
          part: 'secrets',
          command: { type: 'create', id, name: id, value, labels, now: clock.now() },
        })),
      ),
    )
  }
  const has = (id: string, text: string): boolean =>
    secretHasValue(store.state().secrets, id, new TextEncoder().encode(text))
  const inspect = (id: string) => inspectSecret(store.state().secrets, id)
  return { clock, store, steps, faults, events, start, create, has, inspect }
}
