import { joinSignals } from '@leastwise/base'
import type { ServiceIdentityCalls } from '../../../service-identity.ts'
import { isUnimplementedError } from '../../../wire/call-errors.ts'
import { runStreamingCall, runUnaryCall } from '../manager-link.ts'
import type { RunningSession } from './session-options.ts'

/** Returns the calls by which a node gets the identities of services in this session. */
export const createServiceIdentityCalls = ({
  calls,
  sessionId,
  signal,
}: Pick<RunningSession, 'calls' | 'sessionId' | 'signal'>): ServiceIdentityCalls => ({
  async *watch(until) {
    using both = joinSignals(signal, until)
    const client = calls().serviceIdentities
    try {
      if (client === undefined) yield null
      else yield* runStreamingCall(both.signal, (options) => client.watch({ sessionId }, options))
    } catch (error) {
      if (!isUnimplementedError(error)) throw error
      yield null
    }
  },
  issue: async (request, until) => {
    using both = joinSignals(signal, until)
    const answer = await runUnaryCall(
      both.signal,
      async (options) => await calls().serviceIdentities?.issue({ ...request, sessionId }, options),
    )
    if (answer === undefined) return { refusal: 'MANAGER_TOO_OLD' }
    const { refusal, credential, keyId, lifetimeMs } = answer
    return refusal === '' ? { credential, keyId, lifetimeMs } : { refusal }
  },
})
