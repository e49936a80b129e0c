import { createBackoff, createNotifier } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { ManagerComponents } from '../../ports/components.ts'

/** Why a request could not be signed. */
export interface Refusal {
  readonly code: string
  /** Whether a later attempt may succeed without any other change. */
  readonly retryable: boolean
}

/** A queue that retries certificate requests which could not be signed. */
export interface SigningRetryQueue {
  /**
   * Signs the certificate requests of all given nodes. A request that the signer refuses is queued for a retry. Any
   * other error rejects the call.
   */
  readonly all: (nodeIds: Iterable<string>) => Promise<void>
  /**
   * Adds a refused request.
   *
   * @returns null if `error` is not a refusal to sign. The request is then not added.
   */
  readonly add: (nodeId: string, error: unknown) => Refusal | null
  readonly state: () => { readonly requests: number; readonly code: string | null }
  readonly run: (signal: AbortSignal) => Promise<void>
}

export interface SigningRetryQueueOptions extends Pick<ManagerComponents, 'sleep'> {
  readonly issueNow: (nodeId: string) => Promise<void>
  readonly onPutOff: (refusal: Refusal) => void
}

/** The first pause before a retry. While no request can be signed, the pause doubles until it reaches the maximum. */
export const FIRST_SIGNING_RETRY_PAUSE_MS = 500
export const MAX_SIGNING_RETRY_PAUSE_MS = 30_000

function toSigningRefusal(error: unknown): Refusal | null {
  if (error instanceof IdentityError) return error
  // This error is retryable, because this manager's intermediate is still waiting to be signed.
  if (error instanceof ClusterError && error.code === 'INTERMEDIATE_MISSING')
    return { code: error.code, retryable: true }
  return null
}

export function createSigningRetryQueue({ issueNow, sleep, onPutOff }: SigningRetryQueueOptions): SigningRetryQueue {
  const waiting = new Set<string>()
  const added = createNotifier()
  let code: string | null = null

  const add = (nodeId: string, error: unknown): Refusal | null => {
    const refusal = toSigningRefusal(error)
    if (refusal === null) return null
    waiting.add(nodeId)
    code = refusal.code
    onPutOff(refusal)
    added.notify()
    return refusal
  }

  /**
   * Tries to sign the certificate request of one node.
   *
   * @returns false if the signer is unavailable now. The caller then need not try the other requests.
   */
  const signOne = async (nodeId: string): Promise<boolean> => {
    try {
      await issueNow(nodeId)
    } catch (error) {
      const refusal = add(nodeId, error)
      if (refusal === null) throw error
      return !refusal.retryable
    }
    waiting.delete(nodeId)
    if (waiting.size === 0) code = null
    return true
  }

  const all = async (nodeIds: Iterable<string>): Promise<void> => {
    let there = true
    for (const nodeId of nodeIds) {
      if (there) there = await signOne(nodeId)
      else waiting.add(nodeId)
    }
  }

  return {
    all,
    add,
    state: () => ({ requests: waiting.size, code }),
    run: async (signal) => {
      const backoff = createBackoff({ firstMs: FIRST_SIGNING_RETRY_PAUSE_MS, maxMs: MAX_SIGNING_RETRY_PAUSE_MS })
      while (!signal.aborted) {
        if (waiting.size === 0) {
          backoff.reset()
          await added.wait(signal)
          continue
        }
        await sleep(backoff.next(), { signal })
        const before = waiting.size
        await all([...waiting])
        if (waiting.size < before) backoff.reset()
      }
    },
  }
}
