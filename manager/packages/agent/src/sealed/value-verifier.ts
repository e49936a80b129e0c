import { type Backoff, createBackoff } from '@leastwise/base'
import { type NodeAnnouncement, toPublicError } from '@leastwise/contract'
import type { SignedPolicy } from '@leastwise/peer/node-trust'
import { TrustError } from '@leastwise/trust'
import type { ReaderKey } from '@leastwise/trust/node'

/** Checks the files from a manager against the newest signed metadata. */
export interface ValueVerifier {
  /** Returns the function that decrypts the file. Throws unless the operators have signed the file for this name. */
  readonly verify: (name: string, file: Uint8Array) => () => Promise<Uint8Array>
  /** Fetches newly published metadata. */
  readonly refresh: () => Promise<void>
}

export const createValueVerifier = (key: Pick<ReaderKey, 'verify'>, policy: SignedPolicy): ValueVerifier => ({
  refresh: policy.refresh,
  verify: (name, file) => {
    const repository = policy.repository()
    if (repository !== null) return key.verify(repository, name, file, policy.now())
    throw new TrustError('SEALED_VALUE_REFUSED', `this node has no verified metadata${policy.failure()}`)
  },
})

/** The pauses between checks of a refused value. Its signature may reach the node later than the value. */
export const createRecheckBackoff = (maxMs = 60_000): Backoff => createBackoff({ firstMs: 250, maxMs })

export const toRefusalEvent = (secretId: string, valueVersion: number, error: unknown): NodeAnnouncement => ({
  event: 'secret-refused',
  secretId,
  valueVersion,
  reason: 'not-signed',
  ...toPublicError(error),
})
