import type { Certificate } from '@leastwise/identity/internal'
import { systemDigest } from '@leastwise/identity/node/internal'

/** The SHA-256 digest by which the log identifies a certificate, in lower-case hexadecimal. */
export const certificateFingerprint = ({ der }: Certificate): string =>
  Buffer.from(systemDigest.sha256(der)).toString('hex')
