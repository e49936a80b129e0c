import { createDeadline } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { createNodeKey, exportPrivateKey, type LocalSigner } from '@leastwise/identity/node/signer.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { hashPublicKey } from '@leastwise/tokens/token-hash.ts'
import type { ManagerIdentity } from '../../keys/manager-keys.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { rootKeyUnavailableError } from '../root/local-issuer.ts'

export interface ManagerCertificateRenewalOptions extends Pick<ManagerComponents, 'nodeId' | 'store'> {
  readonly issueNow: (nodeId: string) => Promise<void>
  readonly trustBundle: string
  /** An existing private key to reuse for the new certificate. By default a new key is created. */
  readonly kept?: LocalSigner
  /** How long to wait for another manager to sign the request. The default is {@link MANAGER_RENEWAL_WAIT_MS}. */
  readonly waitMs?: number
  readonly signal: AbortSignal
}

/**
 * How long a manager without the root key waits for another manager to sign its request. After this time, the request
 * is sent again.
 */
export const MANAGER_RENEWAL_WAIT_MS = 20_000

const certificateSupersededError = (): ClusterError =>
  new ClusterError('INTERNAL', 'the certificate was superseded while it was made')

/** Waits until another manager has signed this manager's request. */
async function waitForOtherManagerToSign(
  csr: string,
  { nodeId, store, waitMs = MANAGER_RENEWAL_WAIT_MS, signal }: ManagerCertificateRenewalOptions,
): Promise<void> {
  using patience = createDeadline(signal, waitMs, systemClock)
  try {
    for await (const { membership } of store.watch(patience)) {
      const self = nodeOf(membership, nodeId)
      if (self?.csr !== csr) throw certificateSupersededError()
      if (self.certificate !== null) return
    }
  } catch (error) {
    signal.throwIfAborted()
    if (patience.signal.aborted) throw rootKeyUnavailableError()
    throw error
  }
}

/**
 * Gets a new certificate for the manager itself. The certificate is recorded in the log, but is not yet saved in the
 * key file.
 */
export async function renewManagerCertificate(options: ManagerCertificateRenewalOptions): Promise<ManagerIdentity> {
  const { nodeId, store, issueNow, trustBundle, kept } = options
  const key = kept ?? createNodeKey()
  const keepsKey = kept === undefined ? {} : ({ keepsKey: true } as const)
  const csr = await createCsr(key)
  const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
  await store.commit((state) => {
    const self = nodeOf(state.membership, nodeId)
    if (self === null)
      throw new ClusterError(
        'JOURNAL_UNREADABLE',
        'the log does not know this manager; restore the data directory from a backup',
      )
    const command = { type: 'renew', nodeId: self.nodeId, csr: csr.pem, publicKeyHash, ...keepsKey } as const
    return [{ part: 'membership', command }]
  })
  try {
    await issueNow(nodeId)
  } catch (error) {
    if (errorCodeOf(error) !== 'ROOT_KEY_OUTSIDE') throw error
    await waitForOtherManagerToSign(csr.pem, options)
  }
  const certificate = nodeOf(store.state().membership, nodeId)?.certificate ?? null
  if (certificate === null) throw certificateSupersededError()
  return { privateKey: exportPrivateKey(key), certificateChain: certificate, trustBundle }
}
