import { hash } from 'node:crypto'
import type { CipherSuite, SealedLog, SealedLogParts } from '@leastwise/raftlog'
import { nodeCipherSuite } from '@leastwise/raftlog/node'
import type { CrashDisk } from './crash-disk.ts'
import * as real from './log-support.ts'

const digestOf = (...parts: readonly Uint8Array[]): Buffer => hash('sha256', Buffer.concat(parts), 'buffer')

/**
 * For tests that seal and open many thousand times and are not about ciphers. A text gets a tag that belongs to its key
 * and its place, and a change of any of them is noticed, as with the real suite; but it is not encrypted.
 */
const suite: CipherSuite = {
  ...nodeCipherSuite,
  aead: (bytes) => {
    const key = bytes.slice()
    const tagOf = (nonce: Uint8Array, associated: Uint8Array, body: Uint8Array): Buffer =>
      digestOf(key, nonce, associated, body).subarray(0, 16)
    return {
      seal: (nonce, associated, plain) => ({ body: plain.slice(), tag: tagOf(nonce, associated, plain) }),
      open: (nonce, associated, body, tag) =>
        tagOf(nonce, associated, body).equals(tag) ? new Uint8Array(body) : null,
    }
  },
  hkdf: (key, salt, info, length) => new Uint8Array(digestOf(key, salt, info).subarray(0, length)),
  sha256: (data) => new Uint8Array(hash('sha256', data, 'buffer')),
}

export const createOn = async (disk: CrashDisk, overrides: Partial<SealedLogParts> = {}): Promise<SealedLog> =>
  await real.createOn(disk, { suite, ...overrides })

export const openOn = async (disk: CrashDisk, overrides: Partial<SealedLogParts> = {}): Promise<SealedLog> =>
  await real.openOn(disk, { suite, ...overrides })
