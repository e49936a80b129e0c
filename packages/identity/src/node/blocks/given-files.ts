// The checks for the options that take the content of a file, such as a certificate or a key.

import { OPTION_TYPES, type ValueCheck } from '@leastwise/base'
import { isX509Input } from '../../pem/pem-file.ts'

export { readPem, type X509Input } from '../../pem/pem-file.ts'

/** The option types of `openCa` and `openIdentity`, for `checkOptions`. */
export const TYPES: typeof OPTION_TYPES &
  Readonly<Record<'PEM, DER or an object of @peculiar/x509' | 'true or false', ValueCheck>> = {
  ...OPTION_TYPES,
  'PEM, DER or an object of @peculiar/x509': isX509Input,
  'true or false': (value) => typeof value === 'boolean',
}
