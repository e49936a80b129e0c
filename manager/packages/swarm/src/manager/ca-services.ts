import type { HandlerContext, ServiceImpl } from '@connectrpc/connect'
import { awaitUnlessAborted } from '@leastwise/base'
import { callerKey, requestHeaderOf } from '../access.ts'
import { SwarmError } from '../errors.ts'
import { type CA, type IssueNodeCertificateRequest, type NodeCA } from '../gen/docker/swarmkit/v1/identity_pb.ts'
import { Membership } from '../gen/docker/swarmkit/v1/node_pb.ts'
import type { Clock } from '../ports.ts'
import { availabilityCodec, issuanceStateCodec, roleCodec } from '../wire/enum-codecs.ts'
import { malformedFieldError, validateIdField } from '../wire/fields.ts'
import { MAX_CSR_BYTES, MAX_TOKEN_CHARS } from '../wire/limits.ts'
import { errorCodeOf } from '../wire/status.ts'
import { TRUST_DIGEST_HEADER } from '../wire/trust-digest-header.ts'
import type { CertificateAnswer, SwarmManager } from './port.ts'
import { waitingOf } from './waiting.ts'

/**
 * How long the refusal of a renewal is delayed, in milliseconds. After 80 % of its certificate's lifetime, a stock
 * Docker engine repeats a refused renewal without a pause. With a delay of 4 s, the answer still arrives within its
 * deadline of 5 s.
 */
export const RENEWAL_REFUSAL_DELAY_MS = 4000

const SHA256_HEX_PATTERN = /^[0-9a-f]{64}$/

/**
 * The error codes for which a renewal is refused without `RENEWAL_REFUSAL_DELAY_MS`. The caller is no longer
 * authorized, and a delay would only keep the caller's connection open.
 */
const IMMEDIATE_REFUSAL_CODES: ReadonlySet<string> = new Set([
  'NODE_EVICTED',
  'PEER_EVICTED',
  'PEER_UNKNOWN',
  'PEER_WRONG_ROLE',
])

function checkCertificateRequest({ csr, token }: IssueNodeCertificateRequest): void {
  if (csr.length === 0) throw malformedFieldError('caller', 'certificate request')
  if (csr.length > MAX_CSR_BYTES)
    throw new SwarmError(
      'REQUEST_TOO_LARGE',
      `certificate request has more than ${MAX_CSR_BYTES} bytes, send a plain one`,
    )
  // A token that is too long gets the same answer as any other invalid token.
  if (token.length > MAX_TOKEN_CHARS)
    throw new SwarmError(
      'JOIN_TOKEN_REJECTED',
      `join token has more than ${MAX_TOKEN_CHARS} characters, ask for a new one`,
    )
}

/** Returns the fields that the answers to all certificate requests have. */
export function encodeCertificateAnswer({ nodeId, issuedCertificate: issued }: CertificateAnswer): {
  readonly nodeId: string
  readonly certificate?: Uint8Array
  readonly temporary?: boolean
} {
  if (issued === undefined) return { nodeId }
  return { nodeId, certificate: issued.certificate, ...(issued.temporary === true ? { temporary: true } : {}) }
}

/** Implements the gRPC service `CA`: the calls for the trust bundle and the unlock key. */
export function caService(manager: SwarmManager): ServiceImpl<typeof CA> {
  return {
    getRootCACertificate: (_request, context) => {
      const wanted = requestHeaderOf(context, TRUST_DIGEST_HEADER)
      return { certificate: manager.trustBundle(wanted !== null && SHA256_HEX_PATTERN.test(wanted) ? wanted : null) }
    },
    getUnlockKey: () => {
      // Only the operator has the unlock key. Docker engines read this error as "no key".
      throw new SwarmError('UNLOCK_KEY_NOT_KEPT', 'the unlock key is not kept in the cluster, ask its operator')
    },
  }
}

/** Implements the gRPC service `NodeCA`: the calls that request a certificate and wait for it. */
export function nodeCaService(manager: SwarmManager, clock: Clock): ServiceImpl<typeof NodeCA> {
  const renew = async (request: IssueNodeCertificateRequest, context: HandlerContext): Promise<CertificateAnswer> => {
    const caller = context.values.get(callerKey)
    if (caller === null) {
      return await manager.enroll(
        {
          csr: request.csr.slice(),
          token: request.token,
          requestedRole: roleCodec.decode(request.role, 'caller'),
          availability: availabilityCodec.decode(request.availability, 'caller'),
        },
        waitingOf(context),
      )
    }
    // The caller's certificate alone authorizes a renewal. A token in the same request is ignored.
    try {
      return await manager.renew({ caller, csr: request.csr.slice() }, waitingOf(context))
    } catch (error) {
      if (!IMMEDIATE_REFUSAL_CODES.has(errorCodeOf(error) ?? ''))
        await clock.sleep(RENEWAL_REFUSAL_DELAY_MS, { signal: context.signal })
      throw error
    }
  }
  return {
    issueNodeCertificate: async (request, context) => {
      checkCertificateRequest(request)
      return { ...encodeCertificateAnswer(await renew(request, context)), nodeMembership: Membership.ACCEPTED }
    },
    nodeCertificateStatus: async (request, context) => {
      const caller = context.values.get(callerKey)
      const nodeId = validateIdField(request.nodeId, 'caller', 'node id')
      // A node with an identity may ask only about its own certificate. A request about another node is answered as if
      // that node were unknown.
      const status =
        caller !== null && caller.nodeId !== nodeId
          ? null
          : await awaitUnlessAborted(
              manager.certificateStatus(nodeId, caller, { signal: context.signal }),
              context.signal,
            )
      if (status === null) throw new SwarmError('NODE_UNKNOWN', 'no such node, join again')
      const wireStatus = { state: issuanceStateCodec.encode(status.state), err: status.error ?? '' }
      return {
        status: wireStatus,
        certificate: {
          role: roleCodec.encode(status.role),
          csr: status.csr,
          status: wireStatus,
          certificate: status.certificate ?? new Uint8Array(),
          cn: nodeId,
        },
        ...(status.temporary === true ? { temporary: true } : {}),
      }
    },
  }
}
