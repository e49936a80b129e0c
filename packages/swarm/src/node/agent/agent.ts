import { equalBytes } from '@leastwise/base'
import { type ClockSkew, createTrigger, isSkewed, issuerClock, renewals } from '@leastwise/identity'
import { systemVerifier } from '@leastwise/identity/node'
import { linkSignals, onAbort, within } from '../../abortable.ts'
import { acceptTrustBundle } from '../../agent/acceptance.ts'
import { GOOD_SESSION_MS, MAX_SESSION_BACKOFF_MS, nextSessionBackoff, unitOf } from '../../agent/backoff.ts'
import { createEventQueue } from '../../agent/event-queue.ts'
import type { AgentEvent, NodeCredentials } from '../../agent/events.ts'
import { firstOf } from '../../agent/first-of.ts'
import { createManagerPool } from '../../agent/manager-pool.ts'
import { createPatience, KNOWN_MANAGER_MS } from '../../agent/patience.ts'
import { createRegistrationPace } from '../../agent/registration-pace.ts'
import { planMove } from '../../agent/session-move.ts'
import { drawUpTo } from '../../agent/spread.ts'
import { inSuccession, type Successor } from '../../agent/succession.ts'
import { sameReport, tlsReportOf } from '../../agent/tls-report.ts'
import { codeOf, nameOf } from '../../wire/status.ts'
import { isDisbelief, lookForBridges, ownBridges } from '../server/bridges.ts'
import { watchStaleness } from './agent-evictions.ts'
import { openSessionLinks } from './agent-links.ts'
import { createNotices } from './agent-notices.ts'
import { runSession } from './agent-session.ts'
import { certify } from './certificate-request.ts'
import { type ManagerLink, openManagerLink } from './manager-link.ts'
import { createNextKey } from './next-key.ts'
import { RECOVERY_POLL_MS, recoverInTime } from './recover.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

const isEviction = (error: unknown): boolean => codeOf(error) === 'NODE_EVICTED'

/**
 * Connects for the next session while the former one goes on: a manager ends that one when it hears of the next.
 *
 * @returns false when there is no former session, or when it has ended meanwhile.
 */
async function connectBeside(link: ManagerLink, formerEnd: Promise<void> | null, signal: AbortSignal) {
  if (formerEnd === null) return false
  return await within(
    Promise.race([formerEnd.then(() => false), Promise.resolve(link.open?.()).then(() => true)]),
    signal,
  )
}

/**
 * Runs a node: keeps a session with a manager, applies and reports its tasks, and renews the certificate. It also follows the list of managers and the trust bundle.
 *
 * Everything happens while the caller iterates, and ends when it stops. The last event is `evicted` when a verified manager
 * says that the node is out of the cluster: the host then wipes what it holds. Every other failure is an event, too, and tried again; so are
 * failures of the host's own callbacks.
 *
 * Give it `saveRecoveryKey` and `recoveryKey`, so that the next key is durable before its request is sent. Without
 * them, a crash between the answer and its saving can cost the identity.
 *
 * @throws the reason of `signal` when it aborts.
 */
export async function* runAgent(options: RunAgentOptions): AsyncGenerator<AgentEvent, void, void> {
  const { clock, random, worker, description, evictions = null, openLink = openManagerLink } = options
  using scope = linkSignals(options.signal)
  const queue = createEventQueue<AgentEvent>()
  const pool = createManagerPool(options.managers)
  const rotation = createTrigger()
  const revived = createTrigger()
  const certified = createTrigger()
  const doubted = createTrigger()
  let credentials: NodeCredentials = options.credentials
  let renewing = false
  let asked = false
  // Asked again before the renewal has begun, as by each session of a few, is asked once.
  let requested = false
  let clockSkew: ClockSkew | null = null
  const nextKey = createNextKey({
    kept: options.recoveryKey ?? null,
    save: async (key) => {
      await options.saveRecoveryKey?.(key)
    },
    own: () => credentials,
  })
  const current = (): NodeCredentials => credentials
  const expired = (): boolean => clock.now() > credentials.notAfter
  let address = pool.pick(unitOf(random))

  // A new certificate and a new bundle may arrive together; each has to build on what the other has left, never undo it.
  let changes: Promise<unknown> = Promise.resolve()
  // Seen in the chain of a manager that TLS refused; they belong to the bundle that vouched for them.
  let learned: { readonly trustBundle: Uint8Array; readonly bridges: readonly string[] } | null = null
  const bridgesOf = (held: NodeCredentials): readonly string[] => [
    ...ownBridges(held, clock.now()),
    ...(learned !== null && equalBytes(learned.trustBundle, held.trustBundle) ? learned.bridges : []),
  ]
  const believed = evictions === null ? {} : { evictions }
  const linkTo = (at: string, held: NodeCredentials): ManagerLink =>
    openLink(at, { kind: 'identity', credentials: held, bridges: bridgesOf(held), ...believed })
  const lookAround = async (error: unknown, at: string, signal: AbortSignal): Promise<void> => {
    if (!isDisbelief(error)) return
    const { trustBundle, clusterId } = credentials
    const bridges = await lookForBridges({ address: at, trustBundle, clusterId, clock, signal })
    if (bridges.length > 0) learned = { trustBundle, bridges }
  }

  const change = async (decide: () => Promise<NodeCredentials>): Promise<NodeCredentials> => {
    const changed = changes.then(async () => {
      const next = await decide()
      await options.saveCredentials(next)
      const before = credentials
      credentials = next
      // A manager learns who issued a node's certificate, and what it trusts, from a registration alone; Docker's root rotation waits for that.
      if (description.tls === null && !sameReport(tlsReportOf(before), tlsReportOf(next))) doubted.request()
      return next
    })
    changes = changed.catch(() => undefined)
    return await changed
  }

  const vouchedBy = async (pem: Uint8Array, held: NodeCredentials): Promise<NodeCredentials> =>
    equalBytes(pem, held.trustBundle)
      ? held
      : await acceptTrustBundle(pem, held, { now: clock.now(), verifier: systemVerifier })

  const askForRenewal = (): void => {
    if (renewing) return
    asked = true
    if (!requested) rotation.request()
    requested = true
  }

  const notices = createNotices({
    pool,
    trustBundle: () => credentials.trustBundle,
    trust: async (pem) => await change(async () => await vouchedBy(pem, credentials)),
    saveManagers: options.saveManagers,
    askForRenewal,
    emit: queue.push,
    clock,
    random,
  })

  const askForNext = async ({ nodeId, clusterId }: NodeCredentials, signal: AbortSignal): Promise<NodeCredentials> => {
    const fetchInstead = (): string => {
      nextKey.hold()
      return nodeId
    }
    const again = nextKey.wasAsked()
    const key = await nextKey.take()
    using link = linkTo(address, credentials)
    // The deadline of a call is too short for a handshake and an answer of a busy manager.
    using patience = linkSignals(signal)
    await within(Promise.race([link.open?.(), clock.sleep(KNOWN_MANAGER_MS, patience)]), signal).finally(() => {
      patience.abort(new DOMException('the wait for the handshake is over', 'AbortError'))
    })
    return await certify(link, {
      key,
      ...(again ? { fetchInstead } : {}),
      trustBundle: credentials.trustBundle,
      expected: { nodeId, clusterId, role: null },
      clock,
      random,
      signal,
    })
  }

  const comeBack = async (signal: AbortSignal): Promise<NodeCredentials> => {
    const { trustBundle, clusterId } = credentials
    const key = await nextKey.take()
    nextKey.hold()
    return await recoverInTime({
      credentials,
      key,
      clock,
      random,
      signal,
      open: () =>
        openLink(address, {
          ...{ kind: 'bundle', trustBundle, clusterId, bridges: bridgesOf(credentials) },
          ...believed,
        }),
      onWait: (retryInMs) => {
        queue.push({ type: 'recovery-waits', code: 'RECOVERY_AWAITS_APPROVAL', retryInMs })
      },
    })
  }

  const renew = async (
    held: NodeCredentials,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<NodeCredentials> => {
    renewing = true
    requested = false
    const reason = expired() ? 'recovered' : asked ? 'asked' : 'due'
    try {
      const given = reason === 'recovered' ? await comeBack(signal) : await askForNext(held, signal)
      const next = await change(async () => await vouchedBy(credentials.trustBundle, given))
      asked = false
      nextKey.drop()
      revived.request()
      certified.request()
      queue.push({ type: 'renewed', credentials: next, reason })
      return next
    } catch (error) {
      if (isEviction(error)) throw endWith(error)
      nextKey.failed(error)
      await lookAround(error, address, signal)
      throw error
    } finally {
      renewing = false
    }
  }

  // The renewal loop takes every error for a failed try; this one has to end the agent.
  const endWith = (error: unknown): unknown => {
    scope.abort(error)
    return error
  }

  const renewForever = async (signal: AbortSignal): Promise<void> => {
    const schedule = renewals(credentials, {
      renew,
      clock,
      jitter: () => unitOf(random),
      signal,
      wake: rotation.wake,
      issuerClock,
      onState: ({ nextRenewalAt, lastError, clockSkew: measured }) => {
        if (nextRenewalAt === null) return
        if (measured !== null && measured !== clockSkew) {
          clockSkew = measured
          queue.push({ type: 'clock-skew', ...measured, skewed: isSkewed(measured) })
        }
        if (lastError === null) queue.push({ type: 'renewal-scheduled', at: nextRenewalAt })
        else queue.push({ type: 'renewal-failed', code: nameOf(lastError), retryAt: nextRenewalAt })
      },
    })
    for await (const _renewed of schedule);
  }

  const registrations = createRegistrationPace()
  const patience = createPatience()
  let last = ''
  const emitFromSession = (event: AgentEvent): void => {
    if (event.type === 'session') {
      registrations.note(clock.now())
      patience.rewarded()
      last = event.sessionId
    }
    queue.push(event)
  }

  /** A session with the certificate and the trust of this moment. */
  const session = (): Successor => {
    const began = credentials
    const move = planMove({ current, doubted, certified, registrations, clock, random })
    return {
      last: async ({ signal, takeOver, formerEnd }) => {
        using links = openSessionLinks({ address, current, linkTo, onExpiring: move.request, clock, random })
        const isMove = await connectBeside(links.streams, formerEnd, signal)
        await runSession({
          address,
          nodeId: began.nodeId,
          streams: links.streams,
          calls: links.calls,
          description: { ...description, tls: description.tls ?? tlsReportOf(began) },
          last,
          patienceMs: isMove ? KNOWN_MANAGER_MS : patience.take(),
          takeOver,
          worker,
          evictions,
          trustBundle: () => credentials.trustBundle,
          clock,
          random,
          emit: emitFromSession,
          onNotice: async (notice) => {
            if (notice.networkKeys.length > 0) options.onNetworkKeys?.(notice.networkKeys)
            options.onFormerRoots?.(notice.formerRootsDrain === true)
            await notices.take(notice)
          },
          signal,
        })
      },
      due: move.due,
    }
  }

  const sessionsForever = async (signal: AbortSignal): Promise<void> => {
    for (let backoffMs = 0; ; ) {
      const startedAt = clock.now()
      try {
        await inSuccession(signal, session, async (error, waiting) => {
          if (isEviction(error)) throw error
          await lookAround(error, address, waiting)
          await clock.sleep(drawUpTo(MAX_SESSION_BACKOFF_MS, random), { signal: waiting })
        })
      } catch (error) {
        signal.throwIfAborted()
        if (isEviction(error)) throw error
        // A server that ends every session at once must not be asked in a tight circle, however well it began.
        const good = clock.now() - startedAt >= GOOD_SESSION_MS
        backoffMs = nextSessionBackoff(good ? 0 : backoffMs)
        const limitMs = codeOf(error) === 'REGISTRATION_LIMIT' ? registrations.pauseMs(clock.now()) : 0
        // Without a certificate there is no session: now and then is enough, and at once when it is back.
        const retryInMs = expired()
          ? RECOVERY_POLL_MS * (1 - unitOf(random) / 2)
          : Math.max(backoffMs * unitOf(random), limitMs)
        queue.push({ type: 'disconnected', code: nameOf(error), address, retryInMs })
        // Nobody to the manager, with a certificate: the next one was granted, and is there to be fetched.
        if (codeOf(error) === 'CALLER_ANONYMOUS' && nextKey.wasAsked()) askForRenewal()
        await lookAround(error, address, signal)
        pool.observe(address, good ? 'good' : 'bad')
        if (expired())
          await firstOf(signal, [
            async (waiting) => {
              await clock.sleep(retryInMs, { signal: waiting })
            },
            async (waiting) => {
              await revived.wake({ signal: waiting })
            },
          ])
        else await clock.sleep(retryInMs, { signal })
        pool.add(options.findManagers?.() ?? [])
        address = pool.pick(unitOf(random))
      }
    }
  }

  const watching = async (signal: AbortSignal): Promise<void> => {
    if (evictions === null) await onAbort(signal).aborted
    else await watchStaleness({ evictions, clock, emit: queue.push, signal })
  }

  const work = firstOf(scope.signal, [sessionsForever, renewForever, watching, notices.insist]).then(
    () => {
      queue.close()
    },
    (error: unknown) => {
      if (isEviction(error)) {
        queue.push({ type: 'evicted' })
        queue.close()
      } else queue.close({ error: options.signal.aborted ? options.signal.reason : error })
    },
  )
  try {
    yield* queue.drain()
  } finally {
    scope.abort(new DOMException('agent was stopped', 'AbortError'))
    await work
  }
}
