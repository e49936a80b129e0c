import { createSerialQueue, equalBytes } from '@leastwise/base'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { NodeCredentials } from '../../client/events.ts'
import { toHostsCredentials } from '../../client/hosts-event.ts'
import { buildTlsReport, isSameTlsReport } from '../../client/tls-report.ts'
import { validateReceivedTrustBundle } from '../../client/validate-issued.ts'
import { errorCodeOf } from '../../wire/status.ts'
import {
  fetchCrossSignedRoots,
  findCrossSignedRootsInChain,
  isUntrustedManagerError,
} from '../server/cross-signed-roots.ts'
import { type ManagerLink, openManagerLink } from './manager-link.ts'
import { withKeyLink } from './recovery/return-to-manager.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

export const isEvictionError = (error: unknown): boolean => errorCodeOf(error) === 'NODE_EVICTED'

/** The credentials of a running node, and the connections to managers that use these credentials. */
export interface AgentIdentity {
  readonly current: () => NodeCredentials
  readonly expired: () => boolean
  /**
   * Fires when the node's trust bundle or issuer has changed. The manager learns of such a change only through a new
   * registration.
   */
  readonly trustChanged: Trigger
  /** Adopts a trust bundle that a manager has sent. It calls `onUsed` when the node begins to use that bundle. */
  readonly trust: (pem: Uint8Array, onUsed: (credentials: NodeCredentials) => void) => Promise<void>
  /** Whether the node uses this trust bundle, and has saved it. */
  readonly hasAdopted: (pem: Uint8Array) => boolean
  /** Adopts a new certificate. */
  readonly adopt: (given: NodeCredentials) => Promise<NodeCredentials>
  readonly linkTo: (address: string, held: NodeCredentials) => ManagerLink
  /** Opens a connection to a manager without a client certificate. */
  readonly linkAnonymously: (address: string, held: NodeCredentials) => ManagerLink
  /**
   * Fetches cross-signed roots that link the manager's root to a trusted root. Does so only if `error` says that TLS
   * has refused the manager's certificate.
   */
  readonly learnBridges: (error: unknown, address: string, signal: AbortSignal) => Promise<void>
}

function dropsRoot(before: NodeCredentials, next: NodeCredentials): boolean {
  const nextRoots = new Set(parseTrustBundle(next.trustBundle).roots.map(({ pem }) => pem))
  return parseTrustBundle(before.trustBundle).roots.some(({ pem }) => !nextRoots.has(pem))
}

/**
 * Holds a node's credentials. Each change is validated and saved before it is used. Only a bundle that drops a root is
 * also used if it cannot be saved, because that root may have leaked.
 */
export function createAgentIdentity(options: RunAgentOptions): AgentIdentity {
  const { clock, description, evictions = null, openLink = openManagerLink } = options
  const trustChanged = createTrigger()
  let credentials: NodeCredentials = options.credentials

  // The cross-signed roots from the chain of a manager that TLS refused. These roots are valid only together with the
  // trust bundle whose root signed them.
  let learned: { readonly trustBundle: Uint8Array; readonly bridges: readonly string[] } | null = null
  const bridgesOf = (held: NodeCredentials): readonly string[] => [
    ...findCrossSignedRootsInChain(held, clock.now()),
    ...(learned !== null && equalBytes(learned.trustBundle, held.trustBundle) ? learned.bridges : []),
  ]
  const evictionOptions = evictions === null ? {} : { evictions }
  const linkTo = (at: string, held: NodeCredentials): ManagerLink =>
    openLink(at, { kind: 'identity', credentials: held, bridges: bridgesOf(held), ...evictionOptions })
  const learnBridges = async (error: unknown, at: string, signal: AbortSignal): Promise<void> => {
    if (!isUntrustedManagerError(error)) return
    const { trustBundle, clusterId } = credentials
    const bridges = await fetchCrossSignedRoots({ address: at, trustBundle, clusterId, clock, signal })
    if (bridges.length > 0) learned = { trustBundle, bridges }
  }

  // Changes of the credentials run one at a time, because each change must start from the result of the previous
  // change. A new certificate and a new trust bundle may arrive together.
  const inTurn = createSerialQueue()
  let isSaved = true
  const save = async (next: NodeCredentials): Promise<void> => {
    await options.saveCredentials(toHostsCredentials(next))
    isSaved = true
  }
  const switchTo = (next: NodeCredentials): void => {
    const before = credentials
    credentials = next
    // The node must register again, because a manager learns a node's issuer and trust bundle only from a
    // registration. Docker's root rotation waits for that registration.
    if (description.tls === null && !isSameTlsReport(buildTlsReport(before), buildTlsReport(next)))
      trustChanged.request()
  }

  const withTrustBundle = async (pem: Uint8Array, held: NodeCredentials): Promise<NodeCredentials> =>
    equalBytes(pem, held.trustBundle)
      ? held
      : await validateReceivedTrustBundle(pem, held, { now: clock.now(), verifier: systemVerifier })

  return {
    current: (): NodeCredentials => credentials,
    expired: (): boolean => clock.now() > credentials.notAfter,
    trustChanged,
    trust: async (pem, onUsed) =>
      await inTurn(async () => {
        const next = await withTrustBundle(pem, credentials)
        const useNext = (): void => {
          switchTo(next)
          onUsed(next)
        }
        await save(next).catch((error: unknown) => {
          if (dropsRoot(credentials, next)) {
            isSaved = false
            useNext()
          }
          throw error
        })
        if (next !== credentials) useNext()
      }),
    hasAdopted: (pem) => isSaved && equalBytes(pem, credentials.trustBundle),
    adopt: async (given: NodeCredentials) =>
      await inTurn(async () => {
        const linked = options.afterRestore === undefined ? given : await withKeyLink(credentials, given)
        const next = await withTrustBundle(credentials.trustBundle, linked)
        await save(next)
        switchTo(next)
        return next
      }),
    linkTo,
    linkAnonymously: (at: string, { trustBundle, clusterId }: NodeCredentials): ManagerLink =>
      openLink(at, { kind: 'bundle', trustBundle, clusterId, bridges: bridgesOf(credentials), ...evictionOptions }),
    learnBridges,
  }
}
