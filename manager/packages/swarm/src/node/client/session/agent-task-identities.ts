import { joinSignals } from '@leastwise/base'
import type { AskForTaskIdentity } from '../../../task-identity.ts'
import { isUnimplementedError } from '../../../wire/call-errors.ts'
import { runUnaryCall } from '../manager-link.ts'
import type { AgentSessionOptions } from './session-options.ts'

const MANAGER_TOO_OLD_ANSWER = { refusal: 'MANAGER_TOO_OLD' } as const

/** Returns the function by which a worker asks for the identities of its tasks in this session. */
export const createTaskIdentityRequester =
  (session: Pick<AgentSessionOptions, 'calls' | 'signal'> & { readonly sessionId: string }): AskForTaskIdentity =>
  async (request, options) => {
    const { calls, sessionId, signal } = session
    using both = joinSignals(signal, options.signal)
    try {
      const answer = await runUnaryCall(
        both.signal,
        async (within) => await calls().taskIdentities?.issue({ ...request, sessionId }, within),
      )
      if (answer === undefined) return MANAGER_TOO_OLD_ANSWER
      const { refusal, credential, keyId } = answer
      return refusal === '' ? { credential, keyId } : { refusal }
    } catch (error) {
      if (isUnimplementedError(error)) return MANAGER_TOO_OLD_ANSWER
      throw error
    }
  }
