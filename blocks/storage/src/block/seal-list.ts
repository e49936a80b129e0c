// Encrypts the JSON of a long list as one box of `aes-box.ts`. Each removal of a secret does that for the whole state,
// and new memory costs more time than the cipher. So the JSON passes twice through one small buffer: first for the
// nonce, and then for the encryption.

import { createCipheriv, createHash, createSecretKey } from 'node:crypto'
import { freeMemory } from '@leastwise/base/node/free-memory.ts'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import { isBytes } from '@leastwise/base/realms.ts'
import { beginNonce, CIPHER, NONCE_BYTES, TAG_BYTES } from './aes-box.ts'

/** It is a multiple of 3, as the length of the nonce is. So only the last piece of a box has padding in base64. */
const PIECE_BYTES = 3 * 24 * 1024
const UTF8 = /* @__PURE__ */ new TextEncoder()
const COMMA = /* @__PURE__ */ UTF8.encode(',')
const ZERO_NONCE = /* @__PURE__ */ new Uint8Array(NONCE_BYTES)

/** The text before a list, its items, and the text after it. Bytes are the JSON of one or more items already. */
type FramedList = readonly [before: string, items: readonly unknown[], after: string]

/** A box that is encrypted while it is read. */
export interface SealedList {
  readonly bytes: number
  /** It can be read once. Each piece has at most `PIECE_BYTES` and a tag, and is valid only until the next one. */
  readonly pieces: Iterable<Buffer>
}

/** Returns the JSON in parts of any length. Items that are bytes are not copied. */
async function encodeList([before, items, after]: FramedList): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = []
  let pendingText = `${before}[`
  const addPendingText = (): void => {
    parts.push(pendingText === ',' ? COMMA : UTF8.encode(pendingText))
    pendingText = ''
  }
  let separator = ''
  await inSlices(items, (item) => {
    pendingText += separator
    separator = ','
    if (isBytes(item)) {
      addPendingText()
      parts.push(item)
      return
    }
    pendingText += JSON.stringify(item)
    if (pendingText.length >= PIECE_BYTES) addPendingText()
  })
  pendingText += `]${after}`
  addPendingText()
  return parts
}

/** Yields the parts in pieces that fill `buffer`, and then the rest, which is not empty. It wipes `buffer` at the end. */
function* piecesOf(parts: readonly Uint8Array[], buffer: Uint8Array): Generator<Uint8Array, void, void> {
  let filled = 0
  try {
    for (let rest of parts) {
      while (filled + rest.length > buffer.length) {
        const room = buffer.length - filled
        buffer.set(rest.subarray(0, room), filled)
        yield buffer
        rest = rest.subarray(room)
        filled = 0
      }
      buffer.set(rest, filled)
      filled += rest.length
    }
    yield buffer.subarray(0, filled)
  } finally {
    buffer.fill(0)
  }
}

/**
 * Returns a nonce that differs for other content, also if the random bytes repeat. A GMAC tells two pieces apart many
 * times faster than SHA-256. That is safe only because its key and its tags stay secret.
 */
async function nonceOf(key: Uint8Array, pieces: Iterable<Uint8Array>, context: string): Promise<Buffer> {
  const seed = beginNonce(context).update(key).digest()
  const macKey = createSecretKey(seed)
  const hash = createHash('sha256').update(seed)
  seed.fill(0)
  await inSlices(pieces, (piece) => {
    const mac = createCipheriv(CIPHER, macKey, ZERO_NONCE).setAAD(piece)
    mac.final()
    hash.update(mac.getAuthTag())
  })
  return hash.digest().subarray(0, NONCE_BYTES)
}

/** Like `sealBox` for the JSON of a list between two texts. No item may change until the box has been read. */
export async function sealList(key: Uint8Array, list: FramedList, context: string): Promise<SealedList> {
  const parts = await encodeList(list)
  const jsonBytes = parts.reduce((sum, part) => sum + part.length, 0)
  const buffer = new Uint8Array(Math.min(jsonBytes, PIECE_BYTES))
  const nonce = await nonceOf(key, piecesOf(parts, buffer), context)

  function* encrypt(): Generator<Buffer, void, void> {
    const cipher = createCipheriv(CIPHER, key, nonce).setAAD(Buffer.from(context))
    yield nonce
    let bytesLeft = jsonBytes
    for (const piece of piecesOf(parts, buffer)) {
      const encrypted = cipher.update(piece)
      bytesLeft -= piece.length
      yield bytesLeft > 0 ? encrypted : Buffer.concat([encrypted, cipher.final(), cipher.getAuthTag()])
      freeMemory(encrypted)
    }
  }
  return { bytes: NONCE_BYTES + jsonBytes + TAG_BYTES, pieces: encrypt() }
}

/** Returns `head` and the whole box in one new buffer. */
export async function joinBox(head: string, { bytes, pieces }: SealedList): Promise<Buffer> {
  const joined = Buffer.alloc(Buffer.byteLength(head) + bytes)
  let end = joined.write(head)
  await inSlices(pieces, (piece) => {
    end += piece.copy(joined, end)
  })
  return joined
}
