import {
  AUTHORITY_KEY_ID,
  BASIC_CONSTRAINTS,
  EXT_KEY_USAGE,
  KEY_USAGE,
  SUBJECT_ALT_NAME,
  SUBJECT_KEY_ID,
} from '@leastwise/identity/certificate/extensions.ts'
import type { ListedExtension } from './extension-list.ts'
import { mismatch } from './issued-mismatch.ts'

// The callers compare these extensions with the request. Only a leaf's key identifiers are left to the CA.
const COMPARED: readonly string[] = [
  AUTHORITY_KEY_ID,
  BASIC_CONSTRAINTS,
  EXT_KEY_USAGE,
  KEY_USAGE,
  SUBJECT_ALT_NAME,
  SUBJECT_KEY_ID,
]

// CRL distribution points, certificate policies and authority information access (RFC 5280 sections 4.2.1.13, 4.2.1.4
// and 4.2.2.1) say where to look things up. They grant no rights, as long as they are not marked critical.
const INFORMATIVE: readonly string[] = ['2.5.29.31', '2.5.29.32', '1.3.6.1.5.5.7.1.1']

/**
 * Refuses extensions that were not requested, because other software could interpret them as permissions.
 *
 * @throws {@link IdentityError} `ISSUED_EXTENSION_UNEXPECTED` for an extension that is neither compared with the
 *   request nor purely informative.
 */
export function checkExtensionTypes(extensions: readonly ListedExtension[]): void {
  for (const { type, critical } of extensions) {
    if (COMPARED.includes(type) || (INFORMATIVE.includes(type) && !critical)) continue
    throw mismatch('ISSUED_EXTENSION_UNEXPECTED', `has an extension that was not asked for (${type})`)
  }
}
