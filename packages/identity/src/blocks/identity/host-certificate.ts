import { awaitUnlessAborted, checkOption, createDeadline, errorCodeOf, OPTION_TYPES } from '@leastwise/base'
import { isWithin, type Validity } from '../../certificate/validity.ts'
import { IdentityError } from '../../errors.ts'
import { createPendingKey } from '../../node/keys/next-key.ts'
import { CLOCK_CHECK_MS } from '../../node/keys/renewer.ts'
import { openPrivateKey } from '../../node/keys/signer.ts'
import type { Clock } from '../../ports.ts'
import { renewals } from '../../renewal/renewal.ts'
import { createTrigger } from '../../renewal/trigger.ts'
import { parseCertificateChain } from '../../verifying/chain.ts'
import { leafOf, REQUEST_TIMEOUT_MS } from '../credentials.ts'
import type { IdentityFile } from './identity-file.ts'
import type { OpenIdentity } from './identity-types.ts'

interface HostParts {
  readonly file: IdentityFile
  readonly clock: Clock
  readonly closed: AbortSignal
  readonly report: (error: unknown) => void
  readonly ask: (csr: string, signal: AbortSignal) => Promise<string>
}

interface HostCertificate {
  readonly watch: OpenIdentity['watchHostCertificate']
  readonly renewSoon: () => void
}

type Listener = Parameters<HostCertificate['watch']>[0]
type Pair = Parameters<Listener>[0]

/** A start waits this long for the CA, before it uses the stored certificate. */
const START_TIMEOUT_MS = 5000

/** Renews just after half of the lifetime, so that a certificate of a week outlasts an outage of three days. */
const jitter = (): number => Math.random() / 5
const validityOf = ({ cert }: Pair): Validity => leafOf(parseCertificateChain(cert))
const isDenied = (error: unknown): boolean => ['NODE_EVICTED', 'NODE_HAS_NO_HOSTS'].includes(errorCodeOf(error) ?? '')

async function requestPair({ file, clock, closed, report, ask }: HostParts, timeoutMs: number): Promise<Pair> {
  using deadline = createDeadline(closed, timeoutMs, clock)
  const { privateKey, csr } = await createPendingKey()
  const cert = await awaitUnlessAborted(ask(Buffer.from(csr).toString(), deadline.signal), deadline.signal)
  const host = { cert, key: openPrivateKey(privateKey).export({ format: 'pem', type: 'pkcs8' }).toString() }
  if (!isWithin(validityOf(host), clock.now()))
    throw new IdentityError('ISSUED_LIFETIME_MISMATCH', 'the new host certificate is not valid now; compare the clocks')
  // Only a start during an outage needs this copy, so a full disk must not let the certificate expire.
  await file.update(() => ({ host })).catch(report)
  return host
}

/** Renews the host certificate of an identity: in time, at each start, and after each renewal of the node. */
export function createHostCertificate(parts: HostParts): HostCertificate {
  const { file, clock, closed, report } = parts
  const { request, wake } = createTrigger()
  let isWatched = false

  const firstPair = async (): Promise<Pair> => {
    const { host } = file.record()
    if (!host || !isWithin(validityOf(host), clock.now())) return await requestPair(parts, REQUEST_TIMEOUT_MS)
    return await requestPair(parts, START_TIMEOUT_MS).catch((error: unknown) => {
      if (isDenied(error)) throw error
      report(error)
      request()
      return host
    })
  }
  const deliver = async (listener: Listener, pair: Pair): Promise<Validity> => {
    closed.throwIfAborted()
    using deadline = createDeadline(closed, REQUEST_TIMEOUT_MS, clock)
    await awaitUnlessAborted(Promise.resolve(listener({ ...pair })), deadline.signal)
    return validityOf(pair)
  }
  const run = async (listener: Listener, first: Validity): Promise<void> => {
    let [held, wasDenied] = [first, false]
    const renew = async (): Promise<Validity> => {
      wasDenied = false
      try {
        return await deliver(listener, await requestPair(parts, REQUEST_TIMEOUT_MS))
      } catch (error) {
        wasDenied = isDenied(error)
        report(error)
        throw error
      }
    }
    const isNeeded = (): boolean => !wasDenied && !isWithin(held, clock.now())
    const schedule = { clock, jitter, signal: closed, wake, isNeeded, maxSleepMs: CLOCK_CHECK_MS, renew }
    for await (const renewed of renewals(first, schedule)) held = renewed
  }

  return {
    renewSoon: () => void (isWatched && request()),
    watch: async (listener) => {
      closed.throwIfAborted()
      checkOption('identity.watchHostCertificate', 'listener', listener, 'a function', OPTION_TYPES)
      if (isWatched)
        throw new TypeError('identity.watchHostCertificate has a listener already; update each server there')
      isWatched = true
      try {
        run(listener, await deliver(listener, await firstPair())).catch(report)
      } catch (error) {
        isWatched = false
        throw error
      }
    },
  }
}
