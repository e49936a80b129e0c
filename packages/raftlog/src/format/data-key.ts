// The data key (DEK) encrypts no file itself. Each file has a derived key, so its frames open in no other file or log.

import { concatBytes, shortText, toBytes, u8, u64 } from '@leastwise/base'
import type { CipherSuite, RandomSource } from '../ports.ts'

export const DEK_BYTES = 32
export const KEY_ID_BYTES = 16
/** With 256 random bits, no two files under one data key get the same key. */
export const SALT_BYTES = 32

const text = new TextEncoder()
const KEY_ID_INFO = text.encode('leastwise raftlog key id v1')
const FILE_KEY_INFO = text.encode('leastwise raftlog file key v1')

/** The inputs, besides the data key, from which the key of one file is derived. */
export interface FileKeyContext {
  readonly kind: number
  readonly sequence: bigint
  readonly clusterId: string
  readonly logId: string
  readonly salt: Uint8Array
}

export const createDek = (random: RandomSource): Uint8Array<ArrayBuffer> => random.bytes(DEK_BYTES)

// Specification: keys of a log
// - id of a data key: the first 16 bytes of HKDF-SHA256 with the DEK as key, an empty salt, and the info
//   `leastwise raftlog key id v1`
// - file key: 32 bytes of HKDF-SHA256 with the DEK as key. The salt is the SHA-256 of the header without its tag and
//   checksum; in versions 1 and 2 it is the salt in the header. The info is `leastwise raftlog file key v1` ‖ kind(1) ‖
//   sequence(8) ‖ length(1) cluster id ‖ length(1) log id, all as in the header
// - nonce of the header: zeros
// - nonce of a frame: the 12 bytes before the encrypted body. A reader takes any. A writer takes the first 12 of
//   SHA-256 (associated data(96) ‖ SHA-256 of the plain body(32) ‖ nonce key(32))
// - nonce key: 32 zeros, encrypted under the file key with a nonce of 12 bytes `ff`
// - nonce of a frame in versions 1 and 2: not in the file: zero(4) ‖ number of the frame, from 1 (8)
/** The id is public. It is derived from the key, so it cannot be given to another key. */
export function dekId(dek: Uint8Array, suite: CipherSuite): Uint8Array<ArrayBuffer> {
  return suite.hkdf(toBytes('a data key', dek), new Uint8Array(0), KEY_ID_INFO, KEY_ID_BYTES)
}

export function deriveFileKey(dek: Uint8Array, at: FileKeyContext, suite: CipherSuite): Uint8Array<ArrayBuffer> {
  const info = [FILE_KEY_INFO, u8(at.kind), u64(at.sequence), shortText(at.clusterId), shortText(at.logId)]
  return suite.hkdf(dek, at.salt, concatBytes(info), DEK_BYTES)
}
