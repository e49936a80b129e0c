import { AsyncResource } from 'node:async_hooks'
import { X509Certificate } from 'node:crypto'
import { createBackoff, createDeadline, joinSignals } from '@leastwise/base'
import {
  type AnnounceNodeEvent,
  ClusterError,
  checkArgument,
  isAudience,
  toPublicError,
  validateOptions,
} from '@leastwise/contract'
import { parseService } from '@leastwise/contract/secrets/parse-service.ts'
import { followCertificate } from '@leastwise/mtls/tls/drivers/login-options.ts'
import { lend } from '@leastwise/swarm/node/client/lend.ts'
import { type CredentialCache, createCredentialCache } from './credential-cache.ts'
import type { IdentityBundle, ServiceIdentity } from './identity-api.ts'
import type { CredentialName, IdentityLine, IdentitySource } from './identity-source.ts'
import { notGrantedError } from './manager-source.ts'
import { renewalPauseMs } from './renewal-pause.ts'
import { followViews, RETRY_PAUSES, unreachableError, type ViewFollower } from './view-follower.ts'

interface IdentityParts extends ViewFollower {
  readonly line: IdentityLine
  readonly cache: CredentialCache
  readonly announce: AnnounceNodeEvent
}

/** Yields each new result of `read` other than null, until the signal aborts or the node ends. */
async function* watchValue<Value>(
  { changed, closed }: IdentityLine,
  until: AbortSignal | undefined,
  read: (last: Value | null) => Value | null,
): AsyncGenerator<Value, void, void> {
  using joined = joinSignals(closed, until)
  for (let last: Value | null = null; !joined.signal.aborted;) {
    const value = read(last)
    if (value === null || value === last) await changed.wait(joined.signal)
    else {
      last = value
      yield value
    }
  }
}

function requireBundle({ view }: ViewFollower): IdentityBundle {
  const bundle = view()?.bundle ?? null
  if (bundle !== null) return bundle
  throw new ClusterError(
    'IDENTITY_NOT_CONFIGURED',
    'the cluster has no keys for identities yet; give a manager the option trustDomain, and grant an identity',
  )
}

/** Renews a certificate until the node ends. After a revocation, it waits for a new grant. */
async function keepRenewed({ line, cache, view, announce }: IdentityParts, name: CredentialName): Promise<void> {
  const { changed, clock, closed } = line
  const isClosed = (): boolean => closed.aborted
  const backoff = createBackoff(RETRY_PAUSES)
  let reportedCode = ''
  while (!isClosed()) {
    const seen = view()
    try {
      await cache.fresh(name)
      reportedCode = ''
    } catch (error) {
      const { code, message } = toPublicError(error)
      if (code !== reportedCode && !isClosed())
        announce({ event: 'identity-delayed', service: name.service, code, message })
      reportedCode = code
    }
    if (view() !== seen) continue
    const pauseMs = renewalPauseMs(clock, cache.timeUntilRenewal(name))
    if (pauseMs > 0) backoff.reset()
    const isRevoked = cache.last(name) === null && !cache.isGranted(name)
    using pause = isRevoked ? joinSignals(closed) : createDeadline(closed, pauseMs || backoff.next(), clock)
    await changed.wait(pause.signal, () => view() !== seen)
  }
}

function createServiceIdentity(parts: IdentityParts, name: CredentialName, spiffeId: string): ServiceIdentity {
  const { line, cache } = parts
  const withCurrentCertificate = followCertificate(() => {
    const credential = cache.last(name)
    return credential && { cert: credential.text, key: credential.key }
  })
  return {
    spiffeId,
    get bundle() {
      return lend(requireBundle(parts))
    },
    jwt: async (given) => {
      const all = new Set<string>(Array.isArray(given) ? given : [given])
      for (const one of all) checkArgument('identity.jwt', 'audience', one, 'a string')
      const audience = [...all].join(' ')
      if (all.size === 0 || ![...all].every(isAudience)) throw notGrantedError({ ...name, audience })
      return (await cache.best({ ...name, audience })).text
    },
    tls: <Options extends object>(options: Options = {} as Options) => {
      line.closed.throwIfAborted()
      if (cache.valid(name) === null) throw cache.isGranted(name) ? unreachableError() : notGrantedError(name)
      return withCurrentCertificate(options)
    },
    watch: (options = {}) => {
      const { signal } = validateOptions('identity.watch', options, { signal: 'an AbortSignal?' })
      let seen: { readonly cert: string; readonly bundle: IdentityBundle } | undefined
      return watchValue<{ cert: string; key: string; bundle: IdentityBundle }>(line, signal, (last) => {
        const credential = cache.last(name)
        if (credential === null && !cache.isGranted(name)) throw notGrantedError(name)
        if (credential === null) return null
        const next = { cert: credential.text, key: credential.key, bundle: requireBundle(parts) }
        if (next.cert === seen?.cert && next.bundle === seen.bundle) return last
        seen = next
        return { ...next, bundle: lend(next.bundle) }
      })
    },
  }
}

/** Begins to follow the keys and grants of a node. */
export function openServiceIdentities(line: IdentityLine, announce: AnnounceNodeEvent) {
  const follower = followViews(line)
  const { view, ask } = follower
  const cache = createCredentialCache(line, follower)
  const parts = { ...follower, line, cache, announce }
  const identities = new Map<string, ServiceIdentity>()
  const renewInBackground = AsyncResource.bind(keepRenewed)
  const waitForFirstView = async (): Promise<void> => {
    line.closed.throwIfAborted()
    if (view() === null) await ask(() => undefined)
  }
  const shared: IdentitySource = {
    async *views(signal) {
      await waitForFirstView()
      yield* watchValue(line, signal, view)
    },
    obtain: cache.best,
  }
  return {
    shared,
    identity: async (service: string): Promise<ServiceIdentity> => {
      checkArgument('agent.identity', 'service', service, 'a string')
      const name = { service: parseService(service), audience: null }
      const { text } = await cache.best(name)
      const known = identities.get(service)
      if (known !== undefined) return known
      const spiffeId = new X509Certificate(text).subjectAltName?.replace(/^URI:/, '') ?? ''
      const identity = createServiceIdentity(parts, name, spiffeId)
      identities.set(service, identity)
      void renewInBackground(parts, name)
      return identity
    },
    bundle: async (): Promise<IdentityBundle> => {
      await waitForFirstView()
      return lend(requireBundle(follower))
    },
    bundles: (signal: AbortSignal) => watchValue(line, signal, () => view()?.bundle ?? null),
  }
}
