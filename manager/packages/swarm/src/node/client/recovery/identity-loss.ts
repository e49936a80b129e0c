import { awaitUnlessAborted, equalBytes } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { hasKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import type { NodeCredentials } from '../../../client/events.ts'
import { errorCodeOf } from '../../../wire/status.ts'
import { type ManagerLink, runUnaryCall } from '../manager-link.ts'

/**
 * What a manager's records say about the identity that a node holds.
 *
 * - `behind`: the manager knows only an older certificate of the node, or none, as after its restore.
 * - `granted`: the certificate is not accepted, but the manager has one for the node's pending key.
 * - `lost`: the manager will never accept the identity again.
 * - `removed`: an operator has removed the node.
 * - `usable`: nothing shows that the identity is lost.
 */
export type IdentityVerdict = 'behind' | 'granted' | 'lost' | 'removed' | 'usable'

/** Options of {@link readIdentityVerdict}. */
export interface IdentityQuestion {
  readonly held: NodeCredentials
  /** Returns the request for the node's next certificate; null if none is pending. */
  readonly pendingCsr: () => Uint8Array | null
  /** The code of the failure that has raised the question. */
  readonly code: string
  readonly signal: AbortSignal
}

/** The codes with which a manager refuses a certificate that it does not know. Each has other causes too. */
export const IDENTITY_REFUSAL_CODES: ReadonlySet<string> = new Set([
  'CALLER_ANONYMOUS',
  'MANAGER_REFUSED',
  'NODE_UNKNOWN',
  'RECOVERY_KEY_SUPERSEDED',
])

const serialOf = (chain: string): string => parseCertificateChain(chain)[0]?.serial ?? ''

/** Whether the node has had the key of the recorded certificate, or has got its own certificate later. */
function isOlderThanHeld(
  recorded: string,
  { certificateChain, keyLinks = new Uint8Array() }: NodeCredentials,
): boolean {
  const [theirs, own] = [recorded, certificateChain].map((chain) => parseCertificateChain(chain)[0])
  if (theirs === undefined || own === undefined) return false
  const { publicKey } = theirs
  return hasKeyLink(keyLinks, publicKey) || equalBytes(publicKey, own.publicKey) || theirs.notBefore < own.notBefore
}

/**
 * Asks a manager about an identity. The manager reads its log to the end before it answers.
 *
 * @param link - A connection without a client certificate.
 * @throws the error of a call. Docker's managers do not have the first call.
 */
export async function readIdentityVerdict(
  link: ManagerLink,
  { held, pendingCsr, code, signal }: IdentityQuestion,
): Promise<IdentityVerdict> {
  const { nodeId } = held
  const serial = serialOf(held.certificateChain)
  await awaitUnlessAborted(Promise.resolve(link.open?.()), signal)
  const ask = async (options: Parameters<ManagerLink['nodeCa']['nodeCertificateStatus']>[1]) =>
    await link.identityStanding.read({ nodeId, serial, rule: '' }, options)
  const { standing } = await runUnaryCall(signal, ask)
  if (standing === 'removed') return 'removed'
  // An expired certificate is accepted, but only the newest one can be recovered.
  if (standing !== 'lost' && code !== 'RECOVERY_KEY_SUPERSEDED') return 'usable'
  try {
    const { certificate: newest } = await runUnaryCall(
      signal,
      async (options) => await link.nodeCa.nodeCertificateStatus({ nodeId }, options),
    )
    const csr = pendingCsr()
    if (newest === undefined) return 'usable'
    if (csr !== null && equalBytes(csr, newest.csr)) return 'granted'
    const recorded = new TextDecoder().decode(newest.certificate)
    if (serialOf(recorded) === serial) return standing === 'lost' ? 'lost' : 'usable'
    return isOlderThanHeld(recorded, held) ? 'behind' : 'lost'
  } catch (error) {
    if (errorCodeOf(error) === 'NODE_UNKNOWN') return 'behind'
    throw error
  }
}
