import { type Server, TLSSocket } from 'node:tls'
import { joinSignals } from '@leastwise/base'
import {
  type AnnounceManagerEvent,
  awaitRootRotation,
  ClusterError,
  isStreamedAnswer,
  type RequestResponder,
} from '@leastwise/contract'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { activeOperator, operatorWithId } from '@leastwise/membership/operator/operators.ts'
import type { OperatorIdentity } from '@leastwise/membership/operator/verify-operator.ts'
import type { HotTls } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import { type OperatorTrust, operatorOf, operatorServerOptions } from '@leastwise/mtls/tls/servers/operator-of.ts'
import type { Caller } from '../../operations/calls/caller-check.ts'
import type { FindResponder } from '../../operations/calls/dispatch.ts'
import { limitCaller } from '../../operations/rights/limit-caller.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { isCertificateRevoked } from '../../state/parts/identity/makers.ts'
import { jobOf, recordedFingerprintOf, rightsOf } from '../../state/parts/identity/rights.ts'
import type { ClusterStore } from '../../state/store.ts'
import type { JobLogin } from './job-login.ts'
import { createOperatorPort } from './operator-port.ts'
import { answerOperatorRequest } from './operator-server.ts'

/** The dependencies of the endpoint for remote operators. */
export interface OperatorEndpointOptions {
  readonly tls: HotTls
  readonly trust: () => OperatorTrust
  readonly store: ClusterStore
  readonly login: JobLogin
  readonly announce: AnnounceManagerEvent
}

/** A server for remote operators that is not listening yet. */
export interface OperatorEndpoint {
  readonly server: Server
  readonly close: () => void
}

/**
 * Offers the operations of the local socket to remote operators, over TLS. The client's certificate must belong to an
 * active operator at the time of each request. Nodes are refused, including managers.
 */
export function createOperatorEndpoint(
  find: FindResponder,
  { tls, trust, store, announce, login }: OperatorEndpointOptions,
): OperatorEndpoint {
  const judge = (operator: OperatorIdentity, state: ClusterState): void => {
    const { now } = trust()
    if (now > operator.notAfter)
      throw new IdentityError(
        'PEER_EXPIRED',
        `the certificate of the operator was valid until ${new Date(operator.notAfter).toISOString()}, and it is ${new Date(now).toISOString()}; get a new one`,
      )
    const fingerprint = recordedFingerprintOf(rightsOf(state.rights, operator.operatorId), operator.fingerprint ?? '')
    activeOperator(() => state.operators)({ ...operator, fingerprint })
    if (isCertificateRevoked(state.makers, operator.serial))
      throw new IdentityError(
        'PEER_EVICTED',
        'this certificate was revoked when its issuer was removed; begin with a new operator request',
      )
  }
  const operatorBehind = (socket: unknown): OperatorIdentity => {
    if (!(socket instanceof TLSSocket)) throw new ClusterError('INTERNAL', 'a request came without TLS')
    const operator = operatorOf(socket, trust())
    judge(operator, store.state())
    return operator
  }
  const callerOf = (operator: OperatorIdentity): Caller => {
    const { operatorId: id, serial } = operator
    const { rule: _, instance: _instance, ...run } = jobOf(store.state().rights, id) ?? {}
    const caller: Caller = {
      by: { kind: 'operator', name: operatorWithId(store.state().operators, id)?.name ?? '', id, serial, ...run },
      judge: (state) => {
        judge(operator, state)
      },
    }
    return limitCaller(caller, rightsOf(store.state().rights, id), store.state)
  }
  /** Authorizes the operator again. The client may have delayed the body until after the operator was removed. */
  const judgedAgain =
    (socket: unknown, path: string, respond: RequestResponder): RequestResponder =>
    async (request) => {
      const operator = operatorBehind(socket)
      const answer = await respond(request)
      if (!isStreamedAnswer(answer)) return answer
      return async function* (signal: AbortSignal) {
        const over = new AbortController()
        using joined = joinSignals(signal, over.signal)
        const until = joined.signal
        // Ends a request when its operator is removed, even if the request is only waiting and sends no data.
        const endIfRefused = async (): Promise<void> => {
          for await (const state of store.watch({ signal: until })) judge(operator, state)
        }
        endIfRefused().catch((error: unknown) => {
          over.abort(error)
        })
        try {
          for await (const part of answer(until)) {
            // The call that waits for a root rotation skips the check of the certificate chain. When the rotation ends,
            // the root of the operator's certificate is no longer trusted, but the call must still succeed.
            if (path === awaitRootRotation.path) judge(operator, store.state())
            else operatorBehind(socket)
            yield part
          }
          over.signal.throwIfAborted()
        } catch (error) {
          over.signal.throwIfAborted()
          throw error
        } finally {
          over.abort()
        }
      }
    }
  const nameOf = (operatorId: string): { readonly name?: string } => {
    const known = operatorWithId(store.state().operators, operatorId)
    return known === null ? {} : { name: known.name }
  }
  /** Names a refused caller only if its certificate is authentic, so that nobody can put the blame on an operator. */
  const identifyRefused = (socket: unknown): { readonly operator?: string; readonly name?: string } => {
    try {
      const { operatorId } = operatorOf(socket as TLSSocket, trust())
      return { operator: operatorId, ...nameOf(operatorId) }
    } catch {
      return {}
    }
  }
  const server = createOperatorPort(operatorServerOptions(tls.identity), {
    login,
    identify: (socket) => operatorBehind(socket).operatorId,
    onRefused: (from, code, socket) => {
      announce({ event: 'operator-refused', from, code, ...identifyRefused(socket) })
    },
    onRequest: (operator, request, response) => {
      const [path = ''] = (request.url ?? '').split('?')
      announce({ event: 'operator-call', operator, path: path.slice(1), ...nameOf(operator) })
      const findJudged = (asked: string): RequestResponder | undefined => {
        const respond = find(asked, callerOf(operatorBehind(request.socket)))
        return respond === undefined ? undefined : judgedAgain(request.socket, asked, respond)
      }
      void answerOperatorRequest(request, response, findJudged, { isLocal: false })
    },
  })
  // A renewed certificate of this manager, or a new trust bundle, applies from the next connection.
  const leave = tls.serve(server)
  return {
    server,
    close: () => {
      leave()
      server.close()
      server.closeAllConnections()
    },
  }
}
