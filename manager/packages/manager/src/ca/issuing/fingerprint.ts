import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'

/** The SHA-256 digest by which the log identifies a certificate, in lower-case hexadecimal. */
export const certificateFingerprint = ({ der }: Certificate): string =>
  Buffer.from(systemDigest.sha256(der)).toString('hex')
