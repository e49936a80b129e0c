// Seeds the random numbers of a machine, so that ids and jitter repeat. OpenSSL still makes real keys and signatures.
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'

const key = crypto.createHash('sha256').update(process.env.MACHINE_SEED).digest()
const stream = crypto.createCipheriv('aes-256-ctr', key, Buffer.alloc(16))

function fill(view, offset = 0, length = view.byteLength - offset) {
  stream.update(Buffer.alloc(length)).copy(new Uint8Array(view.buffer, view.byteOffset + offset, length))
  return view
}

crypto.randomFillSync = fill
crypto.randomBytes = (length) => fill(Buffer.alloc(length))
Object.getPrototypeOf(globalThis.crypto).getRandomValues = (view) => fill(view)
Math.random = () => crypto.randomBytes(4).readUInt32LE() / 2 ** 32
syncBuiltinESMExports()

/** Gives `Math.random` numbers of its own, so that jitter repeats even if the count of other random bytes does not. */
export function separateJitter() {
  let count = 0
  Math.random = () =>
    crypto
      .createHash('sha256')
      .update(key)
      .update(String((count += 1)))
      .digest()
      .readUInt32LE() /
    2 ** 32
}
