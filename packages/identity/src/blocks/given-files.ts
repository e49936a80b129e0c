import { isBytes, OPTION_TYPES, type ValueCheck } from '@leastwise/base'
import { checkPemFileSize, type PemFileKind, pemInFile } from '../pem-file.ts'

/**
 * A certificate or a certificate request: PEM, DER, or an `X509Certificate` or `Pkcs10CertificateRequest` of
 * `@peculiar/x509`.
 */
export type X509Input = string | Uint8Array | { readonly rawData: ArrayBuffer }

const isX509Input = (value: unknown): boolean =>
  OPTION_TYPES['a string or bytes'](value) ||
  Object.prototype.toString.call(Reflect.get(Object(value) as object, 'rawData')) === '[object ArrayBuffer]'

/** The option types of `openCa` and `openIdentity`, for `checkOptions`. */
export const TYPES: typeof OPTION_TYPES &
  Readonly<Record<'PEM, DER or an object of @peculiar/x509' | 'true or false', ValueCheck>> = {
  ...OPTION_TYPES,
  'PEM, DER or an object of @peculiar/x509': isX509Input,
  'true or false': (value) => typeof value === 'boolean',
}

/** No accepted file comes near this size, also in UTF-16 and with text around the PEM blocks. */
const MAX_FILE_BYTES = 256 * 1024

/**
 * Converts a certificate, request or key from the caller to canonical PEM. A file may have any line ends, encoding and
 * comments.
 */
export function readPem(kind: PemFileKind, given: X509Input, name: string): string {
  const file = typeof given === 'string' || isBytes(given) ? given : new Uint8Array(given.rawData)
  checkPemFileSize(kind, file, name, MAX_FILE_BYTES)
  return pemInFile(kind, file, name)
}
