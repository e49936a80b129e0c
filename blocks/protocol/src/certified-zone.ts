// A zone is a named part of the cluster. The CA signs it into a node's DNS name, so the node cannot choose it. This
// file only reads that name, and verifies no signature.

import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { readNodeNames } from '@leastwise/identity/certificate/names/node-names.ts'
import type { Zone } from '@leastwise/identity/certificate/names/zone.ts'

/** Returns the zone in the certificate of a node, as fields to spread. They are empty for a node without a zone. */
export function certifiedZone({ dnsNames, subject }: Certificate): { readonly zone?: Zone } {
  const zone = readNodeNames(dnsNames, parseNodeSubject(subject))?.zone ?? null
  return zone === null ? {} : { zone }
}
