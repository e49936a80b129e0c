import { equalBytes } from '@leastwise/base'
import { SwarmError } from '../errors.ts'
import type { Clock, RandomSource } from '../ports.ts'
import type { IssuanceState } from '../session-update.ts'
import { errorCodeOf } from '../wire/status.ts'
import { computeMaxStatusPollPauseMs, randomFraction } from './backoff.ts'

/** A manager's answer to a certificate status request. */
export interface CertificateStatusAnswer {
  readonly state: IssuanceState | null
  readonly csr: Uint8Array
  readonly certificate: Uint8Array
  readonly temporary?: boolean | undefined
}

/** The two calls that obtain a certificate from a manager. Both reject with coded errors. */
export interface CertificateIssuanceClient {
  readonly issue: (options: { readonly signal: AbortSignal }) => Promise<string>
  readonly status: (nodeId: string, options: { readonly signal: AbortSignal }) => Promise<CertificateStatusAnswer>
}

/** Options of {@link obtainCertificate}. */
export interface ObtainCertificateOptions {
  /** The certificate signing request (CSR) in PEM, exactly as it is sent. */
  readonly csr: Uint8Array
  readonly clock: Clock
  readonly random: RandomSource
  readonly signal: AbortSignal
}

/**
 * The limit on status answers that contain a different CSR than the one that was sent. Such an answer may belong to an
 * earlier request. At the limit, the request fails.
 */
const MAX_ANSWERS_WITH_MISMATCHED_CSR = 5

/**
 * Requests a certificate and waits until it is issued.
 *
 * An answer is accepted only if it contains exactly this CSR. Otherwise a node could receive an earlier certificate, or
 * a certificate for another key.
 *
 * @throws {@link SwarmError} `CERTIFICATE_FAILED` when the manager gave up, `CERTIFICATE_UNACCEPTABLE` when it keeps
 * answering for another CSR.
 */
export async function obtainCertificate(
  manager: CertificateIssuanceClient,
  { csr, clock, random, signal }: ObtainCertificateOptions,
): Promise<CertificateStatusAnswer & { readonly nodeId: string }> {
  const nodeId = await manager.issue({ signal })
  let foreign = 0
  for (let attempt = 1; ; attempt += 1) {
    const answer = await manager.status(nodeId, { signal }).catch((error: unknown) => {
      // A poll normally times out while the certificate is not issued yet.
      if (errorCodeOf(error) !== 'MANAGER_UNREACHABLE' || attempt >= MAX_STATUS_POLLS) throw error
      return null
    })
    if (answer !== null && equalBytes(answer.csr, csr)) {
      if (answer.state === 'failed')
        throw new SwarmError('CERTIFICATE_FAILED', 'the manager could not issue the certificate; look at its output')
      // The state `rotate` means that the certificate is issued but must be renewed again. The node accepts the
      // certificate, because it needs the certificate for the next renewal request.
      if ((answer.state === 'issued' || answer.state === 'rotate') && answer.certificate.length > 0)
        return { ...answer, nodeId }
    } else if (answer?.state === 'issued') {
      foreign += 1
      if (foreign >= MAX_ANSWERS_WITH_MISMATCHED_CSR)
        throw new SwarmError(
          'CERTIFICATE_UNACCEPTABLE',
          'the manager answers for another certificate request; join through another manager',
        )
    }
    await clock.sleep(computeMaxStatusPollPauseMs(attempt) * randomFraction(random), { signal })
  }
}

/**
 * The number of certificate status polls after which a timeout means that the manager is unreachable. Each poll waits a
 * few seconds.
 */
const MAX_STATUS_POLLS = 24
