import { AsyncResource } from 'node:async_hooks'
import { type Clock, createNotifier } from '@leastwise/base'
import { type AnnounceNodeEvent, createSharedAbortController } from '@leastwise/contract'
import type { IdentityBundle, ServiceIdentity } from './identity-api.ts'
import type { IdentityLine, IdentitySource } from './identity-source.ts'

/** Gives a process the identities of services, and the bundle. Before the first use it loads no code and sends nothing. */
export interface IdentityFeed {
  readonly identity: (service: string) => Promise<ServiceIdentity>
  /** @throws `MANAGER_UNREACHABLE`, `MANAGER_TOO_OLD`, `IDENTITY_NOT_CONFIGURED` */
  readonly bundle: () => Promise<IdentityBundle>
  /** Yields each bundle until the signal aborts or the node ends. It waits during an outage. */
  readonly bundles: (signal: AbortSignal) => AsyncGenerator<IdentityBundle, void, void>
  /** Returns the source for the other processes of the node. They share the certificates and JWTs of this feed. */
  readonly share: () => Promise<IdentitySource>
  readonly connect: (to: IdentityLine['to']) => void
  readonly close: (reason: Error) => void
}

export function createIdentityFeed(clock: Clock, announce: AnnounceNodeEvent): IdentityFeed {
  const closed = createSharedAbortController()
  const line: IdentityLine = {
    to: 'connecting',
    changed: createNotifier(),
    closed: closed.signal,
    clock,
  }
  // The work in the background must not have the async context of the first caller.
  const load = AsyncResource.bind(async () =>
    (await import('./service-identities.ts')).openServiceIdentities(line, announce),
  )
  let loading: ReturnType<typeof load> | undefined
  const open = async () => await (loading ??= load())
  return {
    identity: async (service) => await (await open()).identity(service),
    bundle: async () => await (await open()).bundle(),
    async *bundles(signal) {
      yield* (await open()).bundles(signal)
    },
    share: async () => (await open()).shared,
    connect: (to) => {
      line.to = to
      line.changed.notify()
    },
    close: (reason) => {
      closed.abort(reason)
    },
  }
}
