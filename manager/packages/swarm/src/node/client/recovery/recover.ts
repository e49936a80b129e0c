import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { RECOVERY_CHALLENGE_BYTES } from '@leastwise/membership/recovery/recovery-challenge.ts'
import { signRecovery } from '@leastwise/membership/recovery/recovery-statement.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { randomFraction } from '../../../client/backoff.ts'
import type { NodeCredentials } from '../../../client/events.ts'
import { SwarmError } from '../../../errors.ts'
import type { Clock, RandomSource } from '../../../ports.ts'
import { malformedFieldError, validateIdField } from '../../../wire/fields.ts'
import { errorCodeOf } from '../../../wire/status.ts'
import { obtainCredentials } from '../joining/certificate-request.ts'
import { type ManagerLink, runUnaryCall } from '../manager-link.ts'

/** The pause between two recovery requests of a node that waits for approval, in milliseconds. */
export const RECOVERY_POLL_MS = 60_000

/** Options of {@link recoverIdentity}. */
export interface RecoverOptions {
  /** The expired credentials. */
  readonly credentials: NodeCredentials
  /**
   * The new key. It must be the same for every attempt, so that the manager recognizes a request that it has already
   * granted.
   */
  readonly key: PendingKey
  /** Opens another connection to the manager, in case the first connection stops responding. */
  readonly reopen?: () => ManagerLink
  /** Set it if the manager knows only an older certificate of the node, or none. */
  readonly newer?: { readonly waits: boolean; readonly evictionLists: Uint8Array[] }
  readonly clock: Clock
  readonly random: RandomSource
  readonly signal: AbortSignal
}

/**
 * Recovers a node's identity with the key of its expired certificate. The connection is verified as for a join.
 *
 * @throws {@link SwarmError} `RECOVERY_AWAITS_APPROVAL`, `RECOVERY_KEY_SUPERSEDED`, `RECOVERY_REFUSED`, `NODE_EVICTED`,
 * and the errors of a renewal.
 */
export async function recoverIdentity(link: ManagerLink, options: RecoverOptions): Promise<NodeCredentials> {
  const { credentials, key, newer, reopen, clock, random, signal } = options
  const { nodeId, clusterId, trustBundle, certificateChain, keyLinks } = credentials
  const serial = parseCertificateChain(certificateChain)[0]?.serial ?? ''
  const evidence = newer && {
    waits: newer.waits,
    kept: { lists: newer.evictionLists },
    certificate: new TextEncoder().encode(certificateChain),
    ...(keyLinks === undefined ? {} : { keyLinks }),
  }
  const issue = async (): Promise<string> => {
    const asked = await runUnaryCall(signal, async (calling) => await link.recovery.challenge({}, calling))
    const challenge = asked.challenge.slice()
    if (challenge.length !== RECOVERY_CHALLENGE_BYTES) throw malformedFieldError('manager', 'challenge')
    const signature = await signRecovery(
      { clusterId, nodeId, serial, challenge, csr: parseCsr(key.csr) },
      { signer: openSigner(credentials.privateKey), digest: systemDigest },
    )
    const request = { nodeId, serial, csr: key.csr, challenge, signature, ...evidence }
    const answer = await runUnaryCall(signal, async (calling) => await link.recovery.recover(request, calling))
    if (validateIdField(answer.nodeId, 'manager', 'node id') !== nodeId) throw wrongNodeError()
    return nodeId
  }
  return await obtainCredentials(link, {
    key,
    issue,
    ...(reopen === undefined ? {} : { reopen }),
    trustBundle,
    expected: { nodeId, clusterId, role: null },
    clock,
    random,
    signal,
  })
}

/**
 * Options of {@link recoverWhenApproved}: the {@link RecoverOptions}, and the options for waiting for an operator's
 * approval.
 */
export interface RecoverWhenApprovedOptions extends RecoverOptions {
  /** Opens a connection to the current manager. Called for each attempt. */
  readonly open: () => ManagerLink
  /** Waits between two recovery requests. */
  readonly pause: (retryInMs: number) => Promise<void>
}

/** Calls {@link recoverIdentity} repeatedly until an operator has approved the recovery. */
export async function recoverWhenApproved(options: RecoverWhenApprovedOptions): Promise<NodeCredentials> {
  const { open, pause, random } = options
  for (;;) {
    try {
      using link = open()
      return await recoverIdentity(link, { ...options, reopen: open })
    } catch (error) {
      if (errorCodeOf(error) !== 'RECOVERY_AWAITS_APPROVAL') throw error
    }
    await pause(RECOVERY_POLL_MS * (1 - randomFraction(random) / 2))
  }
}

const wrongNodeError = (): SwarmError =>
  new SwarmError('CERTIFICATE_UNACCEPTABLE', 'manager answers for another node, try another manager')
