// Finds the key of a certificate request (RFC 2986). The application's CA reads the same input with a parser that we do
// not know. So this reader accepts only input in which no parser can find another key.
//
// `identify-request.ts` lets several requests for one key share one use of a token. A hidden second key would get a
// certificate without a use of its own.
import { decodeText } from '@leastwise/base'

const ONE_BLOCK = /^-----BEGIN ((?:NEW )?CERTIFICATE REQUEST)-----\r?\n([^-]*)-----END \1-----$/
const INTEGER = 0x02
const BIT_STRING = 0x03
const SEQUENCE = 0x30
const ATTRIBUTES = 0xa0
const NO_BYTES = Buffer.alloc(0)

/** The contents of two DER elements of a request. Its signature is not verified. */
interface RequestParts {
  readonly subject: Buffer
  readonly key: Buffer
}

/** Returns where the content of the first element lies. Its length must have the shortest form, of up to two bytes. */
function boundsOf([, first = 0, second = 0, third = 0]: Buffer): readonly [start: number, end: number] | null {
  // A length below 0x80 is one byte. Otherwise 0x81 or 0x82 says that one or two bytes of length follow.
  if (first < 0x80) return [2, 2 + first]
  if (first === 0x81 && second >= 0x80) return [3, 3 + second]
  return first === 0x82 && second > 0 ? [4, 4 + second * 256 + third] : null
}

/** Returns the contents of DER elements, or none unless the bytes are exactly elements with these tags. */
function contentsOf(bytes: Buffer | undefined, ...tags: readonly number[]): readonly Buffer[] {
  let rest = bytes ?? NO_BYTES
  const contents: Buffer[] = []
  for (const tag of tags) {
    const bounds = boundsOf(rest)
    if (rest[0] !== tag || bounds === null || bounds[1] > rest.length) return []
    contents.push(rest.subarray(...bounds))
    rest = rest.subarray(bounds[1])
  }
  return rest.length === 0 ? contents : []
}

function derOf(csr: string | Uint8Array): Buffer {
  if (csr[0] === SEQUENCE) return Buffer.from(csr)
  const text = decodeText(csr).trim()
  const body = (ONE_BLOCK.exec(text)?.[2] ?? text).replaceAll(/[\r\n]/g, '')
  const der = Buffer.from(body, 'base64')
  return der.toString('base64') === body ? der : NO_BYTES
}

/** Reads exactly one request in PEM, base64 or DER. Returns null for any other input. */
export function readRequest(csr: string | Uint8Array): RequestParts | null {
  const der = derOf(csr)
  // A request is the signed part, an algorithm and a signature. The signed part is a version, the subject, the key and
  // the attributes.
  const [request] = contentsOf(der, SEQUENCE)
  const [signed] = contentsOf(request, SEQUENCE, SEQUENCE, BIT_STRING)
  const [, subject, key] = contentsOf(signed, INTEGER, SEQUENCE, SEQUENCE, ATTRIBUTES)
  if (subject === undefined || key === undefined) return null
  // A field can hold a block of PEM, also in UTF-16, and many parsers look for that first.
  return der.toString('latin1').replaceAll('\0', '').includes('-----') ? null : { subject, key }
}
