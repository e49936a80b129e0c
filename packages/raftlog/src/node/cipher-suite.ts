// Gives the log its cryptography on Node. Decrypted bytes are returned only after their tag has been verified.

import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync } from 'node:crypto'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { crc32 } from 'node:zlib'
import { checkBytes } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { Aead, CipherSuite } from '../ports.ts'

const CIPHER = 'aes-256-gcm'
const KEY_BYTES = 32
const TAG = { authTagLength: 16 } as const

const asBytes = (buffer: Buffer): Uint8Array<ArrayBuffer> =>
  buffer.buffer instanceof ArrayBuffer
    ? new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
    : new Uint8Array(buffer)

// Freeing a buffer takes about 6 µs. For a buffer below this size, that is more time than it saves.
const MIN_FREED_BYTES = 64 * 1024

let discardPort: MessagePort | null = null

const closedPort = (): MessagePort => {
  const { port1, port2 } = new MessageChannel()
  port2.close()
  port1.close()
  return port1
}

/**
 * Frees the memory of a large array at once, without waiting for garbage collection. The array is empty afterwards.
 *
 * The cipher allocates a new output buffer for each frame. For a frame of 256 KiB, getting new memory from the system
 * takes longer than the encryption. Memory that was just freed is reused instead.
 *
 * The buffer is freed by transferring it to a closed message port. An array that is only a part of its buffer is left
 * alone.
 */
export function freeMemory(bytes: Uint8Array): void {
  const { buffer } = bytes
  if (!(buffer instanceof ArrayBuffer) || bytes.byteLength < MIN_FREED_BYTES || bytes.byteLength !== buffer.byteLength)
    return
  discardPort ??= closedPort()
  discardPort.postMessage(null, [buffer])
}

function aead(bytes: Uint8Array): Aead {
  checkBytes('key', bytes)
  if (bytes.length !== KEY_BYTES) throw new RangeError(`key must have ${KEY_BYTES} bytes, got ${bytes.length}`)
  const key = createSecretKey(bytes)
  return {
    seal: (nonce, associated, plain) => {
      const cipher = createCipheriv(CIPHER, key, nonce, TAG)
      cipher.setAAD(associated)
      const body = cipher.update(plain)
      cipher.final()
      return { body, tag: cipher.getAuthTag() }
    },
    release: freeMemory,
    open: (nonce, associated, body, tag) => {
      const decipher = createDecipheriv(CIPHER, key, nonce, TAG)
      decipher.setAAD(associated)
      decipher.setAuthTag(tag)
      const plain = decipher.update(body)
      try {
        decipher.final()
      } catch {
        plain.fill(0)
        return null
      }
      return asBytes(plain)
    },
  }
}

/** The log's cryptographic functions for Node, based on `node:crypto`. One native call encrypts a whole frame. */
export const nodeCipherSuite: CipherSuite = {
  aead,
  hkdf: (key, salt, info, length) => new Uint8Array(hkdfSync('sha256', key, salt, info, length)),
  sha256: systemDigest.sha256,
  // For empty input, zlib can return its initial value instead of `seed`.
  crc32: (data, seed = 0) => (data.length === 0 ? seed : crc32(data, seed)),
}
