import { hash } from 'node:crypto'
import { nodeCipherSuite } from 'leastwise/raftlog/node'
import type { CipherSuite, SealedLog, SealedLogParts } from 'leastwise/raftlog/parts'
import type { CrashDisk } from './crash-disk.ts'
import * as real from './log-support.ts'

const digestOf = (...parts: readonly Uint8Array[]): Buffer => hash('sha256', Buffer.concat(parts), 'buffer')

/**
 * A fast cipher suite for tests that encrypt many thousand times, and do not test the cipher. It does not encrypt. Its
 * tag covers the key, the nonce, the associated data and the body, so it detects changes as the real suite does.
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
