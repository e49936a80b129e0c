import { checkShape } from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import type { Csr } from '../certificate/csr.ts'
import { firstPemBlock } from '../certificate/pem-file.ts'
import { Pkcs10CertificateRequest, X509Certificate, X509Crl } from './load-library.ts'

/**
 * Returns a certificate as an object of `@peculiar/x509`.
 *
 * @param certificate - A parsed certificate, or PEM such as the result of `ca.sign`. Of a chain, the first is taken.
 */
export function toX509Certificate(certificate: Certificate | string): X509Certificate {
  if (typeof certificate === 'string')
    return new X509Certificate(firstPemBlock(/^CERTIFICATE$/, certificate) ?? certificate)
  checkShape('toX509Certificate: certificate', certificate, 'der', 'PEM text, or a result of parseCertificate')
  return new X509Certificate(certificate.der)
}

/** Returns the result of `ca.crl()` as an object of `@peculiar/x509`. */
export const toX509Crl = (crl: string): X509Crl =>
  // By default, the library refuses a list of a few thousand entries.
  new X509Crl(firstPemBlock(/^X509 CRL$/, crl) ?? crl, { berOptions: { maxNodes: Math.max(crl.length, 10_000) } })

/**
 * Returns a CSR as an object of `@peculiar/x509`.
 *
 * @throws An error of that library if it refuses the subject or the attributes of the CSR, which this package does not
 *   interpret.
 */
export function toPkcs10(csr: Csr): Pkcs10CertificateRequest {
  checkShape('toPkcs10: csr', csr, 'der', 'a result of parseCsr or createCsr')
  return new Pkcs10CertificateRequest(csr.der)
}
