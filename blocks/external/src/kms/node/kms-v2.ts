// Locks the keys of a log with a key management service (KMS). `kms-client.ts` has the protocol. This file checks the
// service's answers, and turns its failures into our errors.

import { equalBytes, FUNCTION, formatHex, optional, ownWrapper, type Rules, readOptions, STRING } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { onKeyCopy } from '@leastwise/raftlog/contract/own-copies.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { BOX_NONCE_BYTES } from '@leastwise/raftlog/keys/secretbox.ts'
import { ANY_NUMBER, CLOCK, RANDOM, SIGNAL } from '@leastwise/raftlog/port-rules.ts'
import type { Clock, KeyWrapper, RandomSource } from '@leastwise/raftlog/ports.ts'
import { isKmsCiphertext, type KmsCiphertext } from '../kms-ciphertext.ts'
import { decodeKmsWrapping, fitsWrapping, KMS_SEED_BYTES, openWithSeed, sealWithSeed } from '../kms-form.ts'
import type { KmsAnswer, KmsCall } from './kms-client.ts'

/** Options of {@link kmsWrapper}. */
export interface KmsWrapperOptions {
  /**
   * The path of the plug-in's Unix socket, at most 103 bytes. Other users must not be able to write to its directory.
   */
  readonly socketPath: string
  /**
   * A name that distinguishes this service from others in listings and in `anyOf`: 1 to 63 characters of `a-z`, `0-9`
   * and `-`. It is stored with the keys, so it must never change. By default there is no name.
   */
  readonly name?: string
  /** How long one call may take, in milliseconds, 1 to 60,000. Default is 3000 (3 seconds), as in Kubernetes. */
  readonly timeoutMs?: number
  /**
   * Called by `unwrap` if the service now encrypts with another key (`to`) than the one that it used for this data
   * (`from`). Call `rewrap` on the log before the old key is destroyed, or the log can never be opened again.
   */
  readonly onKeyChange?: (change: { readonly from: string; readonly to: string }) => void
  /** Aborts running calls, and refuses later calls. Both reject with the signal's reason. */
  readonly signal?: AbortSignal
  /** The clock for the time limit of calls. Default: {@link systemClock}. */
  readonly clock?: Clock
  /** The source of random bytes. Default: {@link systemRandom}. */
  readonly random?: RandomSource
}

const KMS_OPTIONS: Rules<KmsWrapperOptions> = {
  socketPath: STRING,
  name: optional(STRING),
  timeoutMs: optional(ANY_NUMBER),
  onKeyChange: optional(FUNCTION),
  signal: SIGNAL,
  clock: optional(CLOCK),
  random: optional(RANDOM),
}

const DEFAULT_TIMEOUT_MS = 3000
const MAX_TIMEOUT_MS = 60_000
// The longest path of a Unix socket that all systems accept. Some systems silently truncate a longer path.
const MAX_SOCKET_PATH_BYTES = 103
const NAME = /^[a-z0-9-]{1,63}$/
const UID_BYTES = 16
const VERSIONS: readonly string[] = ['v2', 'v2beta1']

// gRPC status codes. The KMS API does not define their meaning, so only the unambiguous codes are interpreted.
const INVALID_ARGUMENT = 3
const DEADLINE_EXCEEDED = 4
const NOT_FOUND = 5
const UNIMPLEMENTED = 12
const UNAVAILABLE = 14

function failure(method: string, status: number): RaftLogError {
  const said = `key service answered ${method} with status ${status}`
  if (status === DEADLINE_EXCEEDED || status === UNAVAILABLE) {
    return new RaftLogError('KEEPER_UNREACHABLE', `${said}; check that its KMS backend can be reached`)
  }
  if (status === UNIMPLEMENTED) {
    return new RaftLogError('KEEPER_ANSWER_INVALID', `${said}; use a plug-in for version 2 of the API`)
  }
  return new RaftLogError('KEEPER_REFUSED', `${said}; its own log says why`)
}

function messageOf<Message>(method: string, answer: KmsAnswer<Message>): Message {
  if (typeof answer === 'number') throw failure(method, answer)
  return answer
}

const invalid = (what: string): RaftLogError =>
  new RaftLogError('KEEPER_ANSWER_INVALID', `key service ${what}; check that it is a plug-in for version 2 of the API`)

const statusOf = async (call: KmsCall) => messageOf('Status', await call(async (kms) => await kms.status({})))

async function proveHealthy(call: KmsCall): Promise<void> {
  const status = await statusOf(call)
  if (!VERSIONS.includes(status.version)) throw invalid('names another version')
  if (status.healthz !== 'ok') {
    throw new RaftLogError('KEEPER_REFUSED', 'key service says that it is not healthy; its own log says why')
  }
}

const newRequestId = (random: RandomSource): string => formatHex(random.bytes(UID_BYTES))

/** Has the service decrypt a seed. Returns null if the service says that it did not encrypt it. */
async function decryptSeed(
  call: KmsCall,
  sealed: KmsCiphertext,
  random: RandomSource,
): Promise<Uint8Array<ArrayBuffer> | null> {
  const annotations = Object.fromEntries(sealed.annotations.map(({ key, value }) => [key, value]))
  const answer = await call(async (kms) => await kms.decrypt({ ...sealed, annotations, uid: newRequestId(random) }))
  if (answer === INVALID_ARGUMENT || answer === NOT_FOUND) return null
  const { plaintext } = messageOf('Decrypt', answer)
  const seed = new Uint8Array(plaintext)
  plaintext.fill(0)
  return seed
}

async function encryptSeed(call: KmsCall, seed: Uint8Array, random: RandomSource): Promise<KmsCiphertext> {
  const answer = await call(async (kms) => await kms.encrypt({ plaintext: seed, uid: newRequestId(random) }))
  const message = messageOf('Encrypt', answer)
  const annotations = Object.entries(message.annotations)
    .map(([key, value]) => ({ key, value: new Uint8Array(value) }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
  const sealed = { ciphertext: new Uint8Array(message.ciphertext), keyId: message.keyId, annotations }
  if (!isKmsCiphertext(sealed)) throw invalid('returned a malformed Encrypt response')
  // A seed that the service cannot decrypt would lock the log for good. So that is tested before its use.
  const decrypted = await decryptSeed(call, sealed, random)
  const isSameSeed = decrypted !== null && equalBytes(decrypted, seed)
  decrypted?.fill(0)
  if (!isSameSeed) throw invalid('does not decrypt what it encrypted')
  return sealed
}

/**
 * Creates a key wrapper that uses a key management service (KMS). It talks to a Kubernetes KMS v2 plug-in on a Unix
 * socket of this machine.
 *
 * The service encrypts a random seed for each key, and never sees the key itself. `wrap` has the seed decrypted again
 * as a test, so that it never returns a key that cannot be unwrapped. Each `wrap` and `unwrap` opens its own
 * connection.
 *
 * `unwrap` returns null for a key that this service did not wrap. That is the case if the format is wrong, if the
 * plug-in answers "invalid argument" or "not found", or if the returned seed does not decrypt the key.
 *
 * `wrap` and `unwrap` reject with a {@link RaftLogError}:
 *
 * - `KEEPER_UNREACHABLE`: no plug-in listens, or it does not answer in time.
 * - `KEEPER_REFUSED`: the plug-in refuses the call, or reports that it is not healthy.
 * - `KEEPER_ANSWER_INVALID`: the answer is not gRPC or not this API, or the test decryption gives another seed.
 * - `KEEPER_WRAPPING_TOO_LARGE`: the result of `wrap` does not fit in a key ring.
 *
 * @throws TypeError or RangeError if an option is invalid.
 * @see Kubernetes, `k8s.io/kms/apis/v2`
 */
export function kmsWrapper(givenOptions: KmsWrapperOptions): KeyWrapper {
  const options = readOptions('kmsWrapper', givenOptions, KMS_OPTIONS)
  const { socketPath, name, timeoutMs = DEFAULT_TIMEOUT_MS, clock = systemClock, random = systemRandom } = options
  const { onKeyChange } = options
  const pathBytes = new TextEncoder().encode(socketPath).length
  if (pathBytes === 0 || pathBytes > MAX_SOCKET_PATH_BYTES || socketPath.includes('\0')) {
    throw new RangeError(`socket path must have 1 to ${MAX_SOCKET_PATH_BYTES} bytes, none of them zero`)
  }
  if (name !== undefined && !NAME.test(name)) throw new RangeError('name must be 1 to 63 of a-z, 0-9 and -')
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > MAX_TIMEOUT_MS) {
    throw new RangeError(`timeoutMs must be 1 to ${MAX_TIMEOUT_MS}`)
  }
  const signal = options.signal ?? new AbortController().signal
  const withCalls = async <T>(use: (call: KmsCall) => Promise<T>): Promise<T> => {
    const { withKmsClient } = await import('./kms-client.ts')
    return await withKmsClient({ socketPath, timeoutMs, clock, signal }, use)
  }

  return ownWrapper({
    id: name === undefined ? 'kms-v2' : `kms-v2-${name}`,
    wrap: onKeyCopy(async (key) => {
      // The service encrypts only this seed. The seed then encrypts the key here, so the service never sees the key.
      const seed = random.bytes(KMS_SEED_BYTES)
      try {
        const sealed = await withCalls(async (call) => {
          await proveHealthy(call)
          return await encryptSeed(call, seed, random)
        })
        if (!fitsWrapping(sealed, key.length)) {
          throw new RaftLogError(
            'KEEPER_WRAPPING_TOO_LARGE',
            'annotations of the key service are too large; configure fewer annotations',
          )
        }
        return sealWithSeed(key, { sealed, seed, nonce: random.bytes(BOX_NONCE_BYTES) })
      } finally {
        seed.fill(0)
      }
    }),
    unwrap: async (wrapped) => {
      const wrapping = decodeKmsWrapping(wrapped)
      if (wrapping === null) {
        signal.throwIfAborted()
        return null
      }
      const { keyId: storedKeyId } = wrapping.sealed
      let currentKeyId = storedKeyId
      const seed = await withCalls(async (call) => {
        const decrypted = await decryptSeed(call, wrapping.sealed, random)
        if (decrypted !== null && onKeyChange !== undefined) {
          // The decrypted seed is still used if the service fails to report its current key id.
          const status = await statusOf(call).catch(() => null)
          const reportedKeyId = status?.keyId ?? ''
          if (reportedKeyId !== '') currentKeyId = reportedKeyId
        }
        return decrypted
      })
      const key = seed === null ? null : openWithSeed(wrapping, seed)
      seed?.fill(0)
      if (key !== null && currentKeyId !== storedKeyId) onKeyChange?.({ from: storedKeyId, to: currentKeyId })
      return key
    },
  })
}
