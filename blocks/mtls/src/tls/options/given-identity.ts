// Accepts certificates in each form that an application may have, and gives Node's TLS the one form that it reads
// correctly.

import { decodeText, hasUtf16Pem, wrongArgument } from '@leastwise/base'
import { fileOf, isLongDer, isX509Input, pemInFile, type X509Input } from '@leastwise/identity/certificate/pem-file.ts'
import type { GivenKey } from '@leastwise/identity/node/given-key.ts'

/** The content of a file, a parsed certificate or trust bundle, or a list of these. */
export type CertificatesInput = X509Input | { readonly pem: string | Uint8Array } | readonly CertificatesInput[]

/** A {@link TlsIdentity}, also as the contents of its files or as the results of other calls. */
export interface TlsIdentityInput {
  readonly privateKey: GivenKey
  readonly certificateChain: CertificatesInput
  readonly trustBundle: CertificatesInput
}

/** Certificates that are in canonical PEM already. */
const TIDY = /^(?:-----BEGIN CERTIFICATE-----\n(?:[A-Za-z0-9+/=]{1,64}\n){1,256}-----END CERTIFICATE-----\n){1,16}$/

/** TLS reads a block with trust settings, and skips one that is commented out. `pemInFile` would do the opposite. */
const READ_DIFFERENTLY = /-----BEGIN TRUSTED |[#;/][ \t]*-----BEGIN /

/** Returns certificates in canonical PEM, because TLS silently skips a root that is indented or has other line ends. */
export function pemForTls(certificates: CertificatesInput): string {
  if (typeof certificates === 'string' && TIDY.test(certificates)) return certificates
  if (Array.isArray(certificates)) return certificates.map(pemForTls).join('\n')
  const input = (Object(certificates) as { readonly pem?: unknown }).pem ?? certificates
  // The caller refuses what has no certificates, with its own error.
  if (!isX509Input(input)) return input as string
  const file = fileOf(input)
  const text = decodeText(file)
  try {
    // A text that TLS reads differently stays unchanged, so that TLS decides what it trusts. So does a text that cannot
    // be parsed. A file in DER is converted even if its bytes happen to match the pattern.
    return READ_DIFFERENTLY.test(text) && !isLongDer(file) ? text : pemInFile('certificate', file)
  } catch {
    return text
  }
}

const CERTIFICATE_BLOCK = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END /

/**
 * Throws for a value without a certificate, such as the path of a file or an unset variable. TLS would accept that
 * value. It would then trust the public CAs, or fail each handshake with an error that hides the cause.
 */
export function checkHasCertificate(name: string, pem: unknown): void {
  if (typeof pem !== 'string') throw wrongArgument(name, 'certificates in PEM', pem)
  if (hasUtf16Pem(pem)) throw new TypeError(`${name} is not UTF-8; save it as UTF-8`)
  if (!CERTIFICATE_BLOCK.test(pem)) throw new TypeError(`${name} has no certificate; give the content of its PEM file`)
}
