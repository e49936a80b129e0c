import { awaitUnlessAborted } from '@leastwise/base'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { NodeCredentials } from '../../../client/events.ts'
import {
  type CertificateIssuanceClient,
  type CertificateStatusAnswer,
  obtainCertificate,
} from '../../../client/obtain.ts'
import { validateIssuedCertificate } from '../../../client/validate-issued.ts'
import { SwarmError } from '../../../errors.ts'
import type { Availability, NodeRole } from '../../../node-description.ts'
import type { Clock, RandomSource } from '../../../ports.ts'
import { isKeyReusedError } from '../../../wire/call-errors.ts'
import { availabilityCodec, issuanceStateCodec, roleCodec } from '../../../wire/enum-codecs.ts'
import { validateIdField } from '../../../wire/fields.ts'
import { errorCodeOf } from '../../../wire/status.ts'
import { type ManagerLink, runUnaryCall } from '../manager-link.ts'

/** Options of {@link obtainCredentials}. */
export interface ObtainCredentialsOptions {
  readonly key: PendingKey
  /** Sends the request and returns the node id. Default: `NodeCA/IssueNodeCertificate`. */
  readonly issue?: CertificateIssuanceClient['issue']
  /**
   * Set this if an earlier attempt with the same request may have been granted. The function is called when a manager
   * refuses the old certificate, as it may after it has issued the new one. The function returns the node id, which is
   * then used to fetch the new certificate.
   */
  readonly fetchInstead?: () => string
  /**
   * Opens another connection to the same manager. Called after a status request got no answer, because a NAT or a load
   * balancer may have dropped the first connection silently.
   */
  readonly reopen?: () => ManagerLink
  /** The join token. It is omitted for a renewal, which is authenticated by the connection's certificate. */
  readonly token?: string
  /** A JWT that is sent instead of the join token. For a join, `rule` names the cluster's join rule. */
  readonly proof?: { readonly jwt: string; readonly rule?: string }
  /** Whether the node may get new tasks. The default is `active`. */
  readonly availability?: Availability
  readonly trustBundle: Uint8Array
  /** The values that the certificate must contain. `null` fields are taken from the certificate. */
  readonly expected: {
    readonly nodeId: string | null
    readonly clusterId: string | null
    readonly role: NodeRole | null
  }
  readonly clock: Clock
  readonly random: RandomSource
  readonly signal: AbortSignal
}

/**
 * The error codes that a manager returns if the certificate for a request was already issued, and the old certificate
 * is not accepted. The manager then sees an anonymous caller without a token.
 */
const ANONYMOUS_CALLER_CODES: ReadonlySet<string> = new Set(['CALLER_ANONYMOUS', 'JOIN_TOKEN_REJECTED'])

export function requireRuleJoin({ ruleJoin }: ManagerLink): NonNullable<ManagerLink['ruleJoin']> {
  if (ruleJoin !== undefined) return ruleJoin
  throw new SwarmError('MANAGER_REFUSED', 'this connection has no calls for join rules; use openManagerLink')
}

/** A manager's answer to a certificate request. Docker's managers send only the node id. */
interface RequestAnswer {
  readonly nodeId: string
  readonly certificate?: Uint8Array | undefined
  readonly temporary?: boolean | undefined
}

function createIssuanceClient(
  link: ManagerLink,
  { key, token = '', proof, expected, availability = 'active', issue, fetchInstead, reopen }: ObtainCredentialsOptions,
): CertificateIssuanceClient {
  let isSilent = false
  /** The certificate that came with the answer to the request. It is validated like one from a status. */
  let given: CertificateStatusAnswer | null = null
  return {
    issue: async ({ signal }) => {
      if (issue !== undefined) return await issue({ signal })
      const request = {
        csr: key.csr,
        token,
        role: roleCodec.encode(expected.role ?? 'worker'),
        availability: availabilityCodec.encode(availability),
      }
      const asking = runUnaryCall(signal, async (options): Promise<RequestAnswer> => {
        if (proof === undefined) return await link.nodeCa.issueNodeCertificate(request, options)
        const method = proof.rule === undefined ? 'renew' : 'join'
        return await requireRuleJoin(link)[method]({ ...proof, csr: key.csr }, options)
      })
      const answer = await asking.catch((error: unknown): RequestAnswer => {
        // The certificate was already issued, and the old one is still accepted. So the node may discard the key later.
        if (fetchInstead !== undefined && expected.nodeId !== null && isKeyReusedError(error))
          return { nodeId: expected.nodeId }
        if (fetchInstead === undefined || !ANONYMOUS_CALLER_CODES.has(errorCodeOf(error) ?? '')) throw error
        return { nodeId: fetchInstead() }
      })
      const { certificate = new Uint8Array(), temporary } = answer
      if (certificate.length > 0) given = { state: 'issued', csr: key.csr, certificate, temporary }
      return validateIdField(answer.nodeId, 'manager', 'node id')
    },
    status: async (nodeId, { signal }) => {
      if (given !== null) return given
      using fresh = isSilent ? reopen?.() : undefined
      const { nodeCa } = fresh ?? link
      const asking = runUnaryCall(signal, async (options) => await nodeCa.nodeCertificateStatus({ nodeId }, options))
      const answer = await asking.catch((error: unknown) => {
        isSilent = true
        throw error
      })
      const state = answer.status?.state ?? 0
      return {
        state: state === 0 ? null : issuanceStateCodec.decode(state, 'manager'),
        csr: answer.certificate?.csr ?? new Uint8Array(),
        certificate: answer.certificate?.certificate ?? new Uint8Array(),
        temporary: answer.temporary,
      }
    },
  }
}

/** Requests a certificate for a key over an open connection, and validates the result. */
export async function obtainCredentials(
  link: ManagerLink,
  options: ObtainCredentialsOptions,
): Promise<NodeCredentials> {
  const { key, trustBundle, expected, clock, random, signal } = options
  // When thousands of nodes connect at once, the manager may delay the handshake beyond the timeout of a call.
  if (link.open !== undefined) await awaitUnlessAborted(link.open(), signal)
  const { nodeId, certificate, temporary } = await obtainCertificate(createIssuanceClient(link, options), {
    csr: key.csr,
    clock,
    random,
    signal,
  })
  const accepted = await validateIssuedCertificate(certificate, {
    publicKey: key.publicKey,
    nodeId: expected.nodeId ?? nodeId,
    bundle: parseTrustBundle(trustBundle),
    clusterId: expected.clusterId,
    role: expected.role,
    now: clock.now(),
    verifier: systemVerifier,
  })
  return { ...accepted, privateKey: key.privateKey, trustBundle, ...(temporary === true ? { temporary } : {}) }
}
