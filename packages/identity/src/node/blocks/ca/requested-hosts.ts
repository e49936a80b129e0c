// Finds host names in a CSR. A node's certificate gets none of them, so the CA warns an application that has asked for
// some.

import { type DerReader, enter, openDer, peekTag, readContent, skipAny } from '../../../der/reader.ts'
import { BOOLEAN, implicit, OCTET_STRING, SEQUENCE } from '../../../der/tags.ts'
import { CSR_DOCUMENT, type Csr } from '../../../request/csr.ts'

/** The DER of the object identifiers 2.5.4.3 and 2.5.29.17. */
const COMMON_NAME = /* @__PURE__ */ Buffer.of(0x06, 0x03, 0x55, 0x04, 0x03)
const SUBJECT_ALT_NAME = /* @__PURE__ */ Buffer.of(0x06, 0x03, 0x55, 0x1d, 0x11)
const DNS_NAME = /* @__PURE__ */ implicit(2)
const IP_ADDRESS = /* @__PURE__ */ implicit(7)

/** A request that was made from a certificate of the CA has these names. */
const NODE_NAME = /^(?:swarm-(?:ca|manager|worker)$|[0-9a-z]{25}(?:\.|$))/
/** Tools need some common name, so a single word counts only as a subject alternative name. */
const HOST_NAME = /^(?:localhost|[\w*-]+(?:\.[\w-]+)+)$/

const readText = (reader: DerReader): string => Buffer.from(readContent(reader, peekTag(reader))).toString('latin1')

/** Reads the extension after its identifier: an optional flag `critical`, and then the list of names. */
function hasAlternativeHost(extension: DerReader): boolean {
  if (peekTag(extension) === BOOLEAN) skipAny(extension)
  const names = enter(enter(extension, OCTET_STRING), SEQUENCE)
  // `peekTag` returns -1 at the end of the list.
  for (let tag = peekTag(names); tag !== -1; tag = peekTag(names)) {
    const name = readText(names)
    if (tag === IP_ADDRESS || (tag === DNS_NAME && !NODE_NAME.test(name))) return true
  }
  return false
}

/** Whether a request asks for a host name or an IP address. This decides only a warning, so it never throws. */
export function hasHostName({ tbs }: Csr): boolean {
  /** Applies `test` to the DER that follows this identifier. A byte search is exact enough for a warning. */
  const testValueOf = (oid: Buffer, test: (reader: DerReader) => boolean): boolean => {
    const at = Buffer.from(tbs).indexOf(oid)
    try {
      return at >= 0 && test(openDer(tbs.subarray(at + oid.length), CSR_DOCUMENT.refusal))
    } catch {
      return false
    }
  }
  return (
    testValueOf(SUBJECT_ALT_NAME, hasAlternativeHost) ||
    testValueOf(COMMON_NAME, (name) => HOST_NAME.test(readText(name)))
  )
}
