import { asError, createDeadline, createSerialQueue } from '@leastwise/base'
import type { Block } from '@leastwise/base/node'
import { isWithin } from '../../certificate/validity.ts'
import { atTime } from '../../duration.ts'
import { IdentityError } from '../../errors.ts'
import { evictionHitting } from '../../eviction/eviction-set.ts'
import { createRenewer, type NextKey } from '../../node/keys/renewer.ts'
import { createTrigger } from '../../renewal/trigger.ts'
import { type Credentials, REQUEST_TIMEOUT_MS, requestCredentials } from '../credentials.ts'
import type { IdentityEvictions } from './identity-evictions.ts'
import type { IdentityFile } from './identity-file.ts'
import { confirmNewRoots, leadsTo, rootsOf } from './identity-roots.ts'
import { createIdentityTls } from './identity-tls.ts'
import type { Identity, IdentityOptions, JoiningIdentityOptions } from './identity-types.ts'
import { withClients } from './request-clients.ts'

/** The parts of an identity that has a certificate. */
export interface IdentityParts extends Pick<IdentityOptions, 'onRenewalFailed' | 'onRenewed'> {
  readonly block: Block
  readonly file: IdentityFile
  readonly evictions: IdentityEvictions
  readonly renew: JoiningIdentityOptions['renew']
}

/** Calls a listener of the host. A listener that throws or rejects must not stop the renewals. */
function tell<Value>(listener: ((value: Value) => unknown) | undefined, value: Value): void {
  Promise.resolve(value)
    .then(listener)
    .catch((error: unknown) => process.emitWarning(asError(error)))
}

const warn = (error: Error): void =>
  process.emitWarning(`the certificate was not renewed, and will be tried again: ${error.message}`)

const expired = ({ notAfter }: Credentials, cause: unknown): IdentityError =>
  new IdentityError(
    'IDENTITY_EXPIRED',
    `the certificate ended at ${atTime(notAfter)}, and renew has failed; check the clock, or open the identity with a new join token`,
    { cause },
  )

/** Keeps the certificate and the roots of an identity current, until the identity is closed. */
export async function runIdentity(first: Credentials, parts: IdentityParts): Promise<Identity> {
  const { block, file, evictions, onRenewed, onRenewalFailed = warn } = parts
  const { clock } = block
  const { nodeId, clusterId } = first
  const tls = createIdentityTls(first, evictions.held, block)
  const send = withClients(parts.renew, tls.dialer)
  const control = new AbortController()
  const report = (error: unknown): void => tell(control.signal.aborted ? undefined : onRenewalFailed, asError(error))
  // A new certificate and new roots may arrive together.
  const inTurn = createSerialQueue()
  const rootChanged = createTrigger()
  let current = first
  let nextRoot: string | null = null
  /** Whether the certificate is from the root that issues now. */
  let hasNewestRoot = true
  let isRootStored = true
  let isRenewing = false
  let isRunning = false

  const use = (credentials: Credentials, root: string | null): void => {
    const adopted = hasNewestRoot ? nextRoot : null
    if (credentials !== current) tls.update(credentials)
    ;[current, nextRoot] = [credentials, root]
    hasNewestRoot = leadsTo(current, nextRoot ?? current.trustBundle)
    if (adopted !== (hasNewestRoot ? nextRoot : null)) rootChanged.request()
  }
  /** The roots apply before they are stored, so that a full disk does not keep an old root trusted. */
  const followRoots = async (): Promise<void> =>
    await inTurn(async () => {
      const { trustBundle, nextRoot: root } = await evictions.rootsFor(current)
      isRootStored &&= trustBundle === current.trustBundle
      if (trustBundle !== current.trustBundle) use({ ...current, trustBundle }, root)
      else if (root !== nextRoot) use(current, root)
      if (isRootStored) return
      await file.update(({ credentials, formerRoots }) => ({
        credentials: current,
        formerRoots: [
          ...formerRoots,
          ...rootsOf(credentials?.trustBundle ?? trustBundle).filter((pem) => !trustBundle.includes(pem)),
        ],
      }))
      isRootStored = true
    })

  const request = async (nextKey: NextKey, stopped: AbortSignal): Promise<void> => {
    await followRoots()
    // No server accepts a certificate from a time at which the clocks were ahead. The previous one may still be valid.
    const previous = clock.now() < current.notBefore ? file.record().previous : null
    if (previous !== null && isWithin(previous, clock.now()))
      use({ ...previous, trustBundle: current.trustBundle }, nextRoot)
    const key = await nextKey.take()
    stopped.throwIfAborted()
    using deadline = createDeadline(stopped, REQUEST_TIMEOUT_MS, clock)
    const terms = {
      name: 'renew',
      send,
      trustBundle: current.trustBundle,
      now: () => clock.now(),
    } as const
    const issued = await requestCredentials(key, { ...terms, ...tls.clientOptions(), signal: deadline.signal })
    if (issued.nodeId !== nodeId || issued.clusterId !== clusterId)
      throw new IdentityError(
        'ISSUED_SUBJECT_MISMATCH',
        'renew returned a certificate of another node; grant the same id',
      )
    await inTurn(async () => {
      const credentials = { ...issued, trustBundle: current.trustBundle }
      await file.update(() => ({ credentials, pendingKey: null, previous: current }))
      use(credentials, nextRoot)
    })
  }
  const isNeeded = (): boolean => {
    if (clock.now() < current.notBefore || !hasNewestRoot) return true
    try {
      // A change of role withdraws the certificates of a node, and not the node.
      return evictionHitting(evictions.held.view.set, current, clock.now()) === 'certificate'
    } catch {
      // The CA of this process is closed.
      return false
    }
  }
  const renewer = createRenewer<Credentials>({
    current: () => current,
    savedKey: file.record().pendingKey,
    saveKey: async (pendingKey) => await file.update(() => ({ pendingKey })),
    clock,
    jitter: Math.random,
    isNeeded,
    renew: async (nextKey, signal) => {
      isRenewing = true
      try {
        await request(nextKey, signal)
        if (isRunning) tell(onRenewed, current.certificateChain)
        // A list may have arrived during the request.
        setImmediate(() => void (control.signal.aborted || follow().catch(report)))
        return current
      } catch (cause) {
        const error = clock.now() > current.notAfter && !signal.aborted ? expired(current, cause) : cause
        if (isRunning) report(error)
        throw error
      } finally {
        isRenewing = false
      }
    },
  })
  let askedFor = ''
  /** Renews at once if the CA's state asks for it. The renewer repeats a failed attempt, so each reason asks once. */
  const follow = async (): Promise<void> => {
    await followRoots()
    const reason = `${evictions.held.view.sequence} ${nextRoot}`
    if (isRenewing || reason === askedFor || !isNeeded()) return
    askedFor = reason
    void renewer.renewNow()
  }

  try {
    await followRoots()
    if (clock.now() > current.notAfter) await renewer.renewOnce(control.signal)
    else if (clock.now() < current.notBefore) await renewer.renewOnce(control.signal).catch(report)
    await follow()
  } catch (error) {
    tls[Symbol.dispose]()
    throw error
  }
  isRunning = true
  const confirming = {
    clock,
    wake: rootChanged.wake,
    current: () => current,
    adoptedRoot: () => (hasNewestRoot ? nextRoot : null),
    hasFormerConnections: tls.hasFormerConnections,
    onFailed: report,
    send: async (csr: string, stopped: AbortSignal) => {
      await followRoots()
      using deadline = createDeadline(stopped, REQUEST_TIMEOUT_MS, clock)
      const { signal } = deadline
      await send(csr, { ...tls.clientOptions(), signal })
    },
  }
  const jobs = [
    renewer.run(control.signal),
    confirmNewRoots(confirming, control.signal),
    evictions.watch(() => void follow().catch(report), control.signal),
  ].map(async (job) => await job.catch(report))

  return {
    nodeId,
    clusterId,
    get trustBundle() {
      return current.trustBundle
    },
    get role() {
      return current.role
    },
    get certificate() {
      return current.certificateChain
    },
    get expiresAt() {
      return current.notAfter
    },
    renewNow: renewer.renewNow,
    serverOptions: tls.serverOptions,
    clientOptions: tls.clientOptions,
    peerOf: tls.peerOf,
    ...tls.grpcAndFetch,
    updateEvictions: async (list) => {
      await evictions.update(list, () => current)
      await follow()
    },
    ...block.methods(file.rewrap, async () => {
      control.abort(new IdentityError('ALREADY_CLOSED', 'the identity was closed; open it again'))
      await Promise.all(jobs)
      tls[Symbol.dispose]()
    }),
  }
}
