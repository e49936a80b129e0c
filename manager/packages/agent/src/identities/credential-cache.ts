import { awaitUnlessAborted, createDeadline, onAbort } from '@leastwise/base'
import { defaultIdentityLifetimeMs, errorCodeOf } from '@leastwise/contract'
import type { Credential, CredentialName, IdentityLine, IdentityView } from './identity-source.ts'
import type { ViewFollower } from './view-follower.ts'

/** How long a call waits for a renewal, if the last credential is still valid. */
const RENEWAL_WAIT_MS = 2000
/** The expiry in a JWT or certificate is rounded down to a second. */
const ROUNDING_MS = 1000

/** The certificates and JWTs of the services of one process. Those of a revoked grant are dropped. */
export interface CredentialCache {
  /** Returns the last credential, even if it has expired. */
  readonly last: (name: CredentialName) => Credential | null
  readonly valid: (name: CredentialName) => Credential | null
  readonly isGranted: (name: CredentialName) => boolean
  /** Returns 0 if the renewal is due. */
  readonly timeUntilRenewal: (name: CredentialName) => number
  /** Returns a credential that is not due. Concurrent calls share one request. */
  readonly fresh: (name: CredentialName) => Promise<Credential>
  /** Like `fresh`, but returns the last valid credential if no new one comes soon. */
  readonly best: (name: CredentialName) => Promise<Credential>
}

const keyOf = ({ service, audience }: CredentialName): string => `${service} ${audience ?? ''}`

/** Returns null if the credential is not granted. */
function grantedLifetimeMs(view: IdentityView | null, { service, audience }: CredentialName): number | null {
  const grant = view?.services.find((one) => one.service === service)
  if (grant === undefined || audience?.split(' ').some((one) => !grant.audiences.includes(one)) === true) return null
  return grant.lifetimeMs || defaultIdentityLifetimeMs(audience)
}

export function createCredentialCache(line: IdentityLine, { view, ask }: ViewFollower): CredentialCache {
  const { changed, clock, closed } = line
  const held = new Map<string, { readonly name: CredentialName; readonly credential: Credential }>()
  const requests = new Map<string, { readonly answer: Promise<Credential>; readonly since: number }>()
  const isGranted = (name: CredentialName): boolean => grantedLifetimeMs(view(), name) !== null

  let seen = view()
  changed.listen(() => {
    if (seen === view()) return
    // A credential can arrive before the view that has its grant. So only the end of a known grant drops it.
    for (const [key, { name }] of held) if (grantedLifetimeMs(seen, name) !== null && !isGranted(name)) held.delete(key)
    seen = view()
  })
  onAbort(closed, () => {
    held.clear()
    changed.notify()
  })

  // The absolute value is used, so that a clock that was set back does not delay the renewal.
  const ageOf = ({ askedAt }: Credential): number => Math.abs(clock.now() - askedAt) + ROUNDING_MS
  const last = (name: CredentialName): Credential | null => held.get(keyOf(name))?.credential ?? null
  const valid = (name: CredentialName): Credential | null => {
    const credential = last(name)
    return credential !== null && ageOf(credential) < credential.lifetimeMs ? credential : null
  }
  const timeUntilRenewal = (name: CredentialName): number => {
    const credential = last(name)
    if (credential?.lifetimeMs !== grantedLifetimeMs(view(), name)) return 0
    if (credential.keyId !== view()?.bundle?.jwks.keys[0]?.kid) return 0
    return Math.max(0, credential.lifetimeMs / 2 - ageOf(credential))
  }
  const request = async (name: CredentialName): Promise<Credential> => {
    try {
      const credential = await ask(async (source, signal) => await source.obtain(name, signal))
      closed.throwIfAborted()
      held.set(keyOf(name), { name, credential })
      return credential
    } catch (error) {
      if (errorCodeOf(error) === 'IDENTITY_NOT_GRANTED') held.delete(keyOf(name))
      throw error
    } finally {
      requests.delete(keyOf(name))
      changed.notify()
    }
  }
  const fresh: CredentialCache['fresh'] = async (name) => {
    const credential = last(name)
    if (credential !== null && timeUntilRenewal(name) > 0) return credential
    const running = requests.get(keyOf(name)) ?? { answer: request(name), since: clock.now() }
    requests.set(keyOf(name), running)
    return await running.answer
  }
  const best: CredentialCache['best'] = async (name) => {
    const renewal = fresh(name)
    const since = requests.get(keyOf(name))?.since
    if (since === undefined || valid(name) === null) return await renewal
    const settled = renewal.catch(() => null)
    const waitMs = RENEWAL_WAIT_MS - Math.abs(clock.now() - since)
    if (waitMs > 0 && typeof line.to !== 'string') {
      using patience = createDeadline(closed, waitMs, clock)
      await awaitUnlessAborted(settled, patience.signal).catch(() => null)
    }
    return valid(name) ?? (await renewal)
  }
  return { last, valid, isGranted, timeUntilRenewal, fresh, best }
}
