import { decodePlainData, encodePlainData, readTypedFields } from '../../state/log/plain-data.ts'
import type { SignedStatement } from '../../state/parts/issuer-list.ts'

/**
 * The signed messages (statements) that managers exchange through etcd. Both managers can reach etcd, and neither has
 * to trust etcd: the sender signs each statement with its node key. The signature covers every field, and a label for
 * the kind of statement.
 */

/**
 * The request of a new manager for access to the shared log. The existing managers then encrypt the cluster's data key
 * for the new manager.
 */
export interface AdmissionRequest {
  readonly clusterId: string
  readonly nodeId: string
  /**
   * The id of the requester as a member of the log. Each member id has its own box key (a public key for encryption).
   */
  readonly memberId: string
  /** The requester's public X25519 key, 32 bytes. */
  readonly boxKey: Uint8Array
  /** The time of the request, in epoch milliseconds. */
  readonly at: number
}

/**
 * The answer to an admission request. The answer identifies the log's current data key by generation and fingerprint.
 * Only a manager can sign the answer.
 */
export interface AdmissionAnswer {
  readonly clusterId: string
  /** The member that sent the request. */
  readonly memberId: string
  readonly boxKey: Uint8Array
  readonly generation: number
  readonly mark: string
}

/** How long an admission request is valid. The clocks of managers must differ by less than this time. */
export const MAX_ADMISSION_REQUEST_AGE_MS = 600_000

const ADMISSION_REQUEST_LABEL = 'leastwise-orchestrator admission request v1'
const ADMISSION_ANSWER_LABEL = 'leastwise-orchestrator admission answer v1'
const MAX_ADMISSION_RECORD_BYTES = 64 * 1024

export const encodeAdmissionRequest = (request: AdmissionRequest): Uint8Array =>
  encodePlainData([ADMISSION_REQUEST_LABEL, { ...request }])
export const encodeAdmissionAnswer = (answer: AdmissionAnswer): Uint8Array =>
  encodePlainData([ADMISSION_ANSWER_LABEL, { ...answer }])
export const encodeSignedStatement = (signed: SignedStatement): Uint8Array => encodePlainData({ ...signed })

/** Decodes a value that {@link encodePlainData} wrote. Returns null for any other bytes. */
function tryDecodeValue(bytes: Uint8Array, maxBytes: number): unknown {
  if (bytes.length > maxBytes) return null
  try {
    return decodePlainData(bytes)
  } catch {
    return null
  }
}

/** Returns the content of a statement with this label, or null for any other statement. */
export function decodeLabelledStatement(
  statement: Uint8Array,
  label: string,
  maxBytes: number = MAX_ADMISSION_RECORD_BYTES,
): unknown {
  const pair = tryDecodeValue(statement, maxBytes)
  return Array.isArray(pair) && pair.length === 2 && pair[0] === label ? pair[1] : null
}

const nullIfBoxKeyInvalid = <Said extends { readonly boxKey: Uint8Array }>(said: Said | null): Said | null =>
  said?.boxKey.length === 32 ? said : null

export const decodeSignedStatement = (
  bytes: Uint8Array,
  maxBytes: number = MAX_ADMISSION_RECORD_BYTES,
): SignedStatement | null =>
  readTypedFields(tryDecodeValue(bytes, maxBytes), { statement: 'bytes', signature: 'bytes', chain: 'string' })

export const decodeAdmissionRequest = (bytes: Uint8Array): AdmissionRequest | null =>
  nullIfBoxKeyInvalid(
    readTypedFields(decodeLabelledStatement(bytes, ADMISSION_REQUEST_LABEL), {
      clusterId: 'string',
      nodeId: 'string',
      memberId: 'string',
      boxKey: 'bytes',
      at: 'number',
    }),
  )

export const decodeAdmissionAnswer = (bytes: Uint8Array): AdmissionAnswer | null =>
  nullIfBoxKeyInvalid(
    readTypedFields(decodeLabelledStatement(bytes, ADMISSION_ANSWER_LABEL), {
      clusterId: 'string',
      memberId: 'string',
      boxKey: 'bytes',
      generation: 'number',
      mark: 'string',
    }),
  )
