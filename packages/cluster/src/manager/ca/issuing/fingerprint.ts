import type { Certificate } from '@leastwise/identity'
import { systemDigest } from '@leastwise/identity/node'

/** By what the log knows a certificate: SHA-256 in lower-case hexadecimal. */
export const fingerprintOf = ({ der }: Certificate): string => Buffer.from(systemDigest.sha256(der)).toString('hex')
