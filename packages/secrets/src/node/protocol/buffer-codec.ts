import type { ValueCodec } from '../../wire/codecs.ts'

const viewOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

function encode(bytes: Uint8Array): string {
  const unpaddedLength = Math.ceil((bytes.length * 4) / 3)
  return viewOf(bytes).toString('base64').slice(0, unpaddedLength)
}

function decode(text: string): Uint8Array | null {
  // `Buffer.from` would leave the secret in a pool that other buffers share.
  const bytes = new Uint8Array(Math.floor((text.length * 3) / 4))
  viewOf(bytes).write(text, 'base64')
  // Node skips wrong characters, so only the way back shows that the text is canonical.
  return encode(bytes) === text ? bytes : null
}

/** Converts the values of secrets with `Buffer`, which is several times as fast for large ones as the pure codec. */
export const BUFFER_CODEC: ValueCodec = { encode, decode }
