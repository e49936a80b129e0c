// Searches a log for a private key, in each form that a logger or an agent's pool may give it.

import { createPrivateKey } from 'node:crypto'

/** Base64 encodes three bytes at a time, so a secret inside a longer text has one of three encodings. */
function base64Forms(bytes: Buffer): string[] {
  return [0, 1, 2].map((skipped) => bytes.subarray(skipped, skipped + 24).toString('base64'))
}

/** Returns the names of the forms in which a log has the key. Only its secret number counts, and no header. */
export function findKey(log: string, pem: string): string[] {
  const key = createPrivateKey(pem)
  const secret = Buffer.from(key.export({ format: 'jwk' }).d ?? '', 'base64url')
  const der = key.export({ format: 'der', type: 'pkcs8' })
  // Thirty characters of the PEM that encode a part of the secret, without a line break.
  const secretStart = Math.ceil((der.indexOf(secret) * 4) / 3)
  const body = der.toString('base64')
  const start = secretStart % 64 > 34 ? Math.ceil(secretStart / 64) * 64 : secretStart
  const text = Buffer.from(body.slice(start, start + 30))
  const forms = {
    PEM: [text.toString()],
    Base64: [...base64Forms(text), ...base64Forms(secret), secret.toString('base64url')],
    hex: [text.toString('hex'), secret.toString('hex')],
    bytes: [text.join(), secret.join()],
  }
  // JSON writes a `Uint8Array` with the index before each byte.
  const compactLog = log.replaceAll(/\s|"\d+":/g, '')
  return Object.entries(forms)
    .filter(([, needles]) => needles.some((needle) => compactLog.includes(needle)))
    .map(([name]) => name)
}
