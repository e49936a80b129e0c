import type { Certificate } from '../certificate/certificate.ts'
import { parseNodeSubject } from '../membership/node-identity.ts'
import { readNodeNames } from '../membership/node-names.ts'
import type { Zone } from '../zone.ts'

/** Returns the zone in the certificate of a node, as fields to spread. They are empty for a node without a zone. */
export function certifiedZone({ dnsNames, subject }: Certificate): { readonly zone?: Zone } {
  const zone = readNodeNames(dnsNames, parseNodeSubject(subject))?.zone ?? null
  return zone === null ? {} : { zone }
}
