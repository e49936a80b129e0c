import { awaitUnlessAborted, joinSignals } from '@leastwise/base'
import type { AgentEvent, NodeCredentials } from '../../../client/events.ts'
import type { RetryPauses } from '../../../client/retry-pauses.ts'
import { RESPONSIVE_MANAGER_TIMEOUT_MS } from '../../../client/session-timeout.ts'
import { SwarmError } from '../../../errors.ts'
import type { AgentIdentity } from '../agent-identity.ts'
import { obtainCredentials } from '../joining/certificate-request.ts'
import type { ManagerLink } from '../manager-link.ts'
import type { IdentityWatch } from '../recovery/identity-watch.ts'
import { recoverWhenApproved } from '../recovery/recover.ts'
import { returnToManager } from '../recovery/return-to-manager.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'
import type { NextKey } from './pending-key-store.ts'

/** The parts of an agent with which it asks a manager for a certificate. */
export interface ManagerLine {
  readonly identity: AgentIdentity
  /** Returns the address of the current manager. */
  readonly address: () => string
  readonly emit: (event: AgentEvent) => void
  readonly pauses: RetryPauses
}

/**
 * Waits for the TLS handshake, with a separate timeout. The timeout of a call is too short to cover both the handshake
 * and the answer of a busy manager.
 */
async function waitForHandshake(
  link: ManagerLink,
  clock: RunAgentOptions['clock'],
  signal: AbortSignal,
): Promise<void> {
  using handshakeWait = joinSignals(signal)
  await awaitUnlessAborted(
    Promise.race([link.open?.(), clock.sleep(RESPONSIVE_MANAGER_TIMEOUT_MS, handshakeWait)]),
    signal,
  ).finally(() => {
    handshakeWait.abort(new DOMException('the wait for the handshake is over', 'AbortError'))
  })
}

/**
 * Gets the next certificate with the current one.
 *
 * @param dependencies - With `fetches`, the manager has that certificate already, and does not accept the current one.
 */
export async function askForNext(
  { clock, random, renewalJwt }: RunAgentOptions,
  { identity, address, fetches }: Pick<ManagerLine, 'address' | 'identity'> & { readonly fetches: boolean },
  nextKey: NextKey,
  signal: AbortSignal,
): Promise<NodeCredentials> {
  const { current } = identity
  const { nodeId, clusterId } = current()
  const open = (): ManagerLink => (fetches ? identity.linkAnonymously : identity.linkTo)(address(), current())
  const fetchInstead = (): string => {
    nextKey.hold()
    return nodeId
  }
  const jwt = await renewalJwt?.(clusterId, { signal })
  const again = nextKey.wasAsked()
  const key = await nextKey.take()
  using link = open()
  await waitForHandshake(link, clock, signal)
  return await obtainCredentials(link, {
    reopen: open,
    ...(fetches ? { issue: async () => await Promise.resolve(nodeId) } : {}),
    key,
    ...(jwt === undefined ? {} : { proof: { jwt } }),
    ...(again ? { fetchInstead } : {}),
    trustBundle: current().trustBundle,
    expected: { nodeId, clusterId, role: null },
    clock,
    random,
    signal,
  })
}

/** Gets a new certificate from a manager that has lost the current one. */
export async function returnToRestoredManager(
  options: RunAgentOptions,
  line: ManagerLine & {
    readonly setActive: (isActive: boolean) => void
    readonly watch: IdentityWatch
  },
  nextKey: NextKey,
  signal: AbortSignal,
): Promise<NodeCredentials> {
  const { identity, address, emit, pauses, setActive } = line
  const key = await nextKey.take()
  nextKey.hold()
  return await returnToManager({
    ...options,
    current: identity.current,
    untilAccepted: line.watch.untilAccepted,
    key,
    signal,
    open: () => identity.linkAnonymously(address(), identity.current()),
    pause: async (retryInMs, code) => {
      if (code === 'RECOVERY_AWAITS_APPROVAL') emit({ type: 'recovery-waits', code, retryInMs })
      setActive(false)
      await pauses.sleep(retryInMs, signal)
      setActive(true)
    },
  })
}

/** Gets a new certificate with the key of the expired one. */
export async function recoverIdentity(
  { clock, random, renewalJwt }: RunAgentOptions,
  { identity, address, emit, pauses }: ManagerLine,
  nextKey: NextKey,
  signal: AbortSignal,
): Promise<NodeCredentials> {
  if (renewalJwt !== undefined)
    throw new SwarmError('NODE_EVICTED', 'the certificate of this node has expired; let it join again')
  const began = identity.current()
  const key = await nextKey.take()
  nextKey.hold()
  return await recoverWhenApproved({
    credentials: identity.current(),
    key,
    clock,
    random,
    signal,
    open: () => identity.linkAnonymously(address(), began),
    pause: async (retryInMs) => {
      emit({ type: 'recovery-waits', code: 'RECOVERY_AWAITS_APPROVAL', retryInMs })
      await pauses.sleep(retryInMs, signal)
    },
  })
}
