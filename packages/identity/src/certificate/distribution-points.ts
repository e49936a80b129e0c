import { ascend, type DerReader, descend, fault, peekTag } from '../der/reader.ts'
import { explicit, implicit, SEQUENCE } from '../der/tags.ts'
import { skipBits } from '../der/values.ts'
import { skipAltName } from './alt-names.ts'

const FULL_NAME = explicit(0)
const REASONS = implicit(1)
const CRL_ISSUER = explicit(2)

function skipNames(reader: DerReader, tag: number): void {
  const outer = descend(reader, tag)
  do skipAltName(reader)
  while (reader.at < reader.end)
  ascend(reader, outer)
}

/**
 * Validates the structure of the extension CRL distribution points (RFC 5280 section 4.2.1.13), and skips it. This
 * package fetches no CRLs, but TLS refuses a certificate in which the extension is malformed. A name relative to the
 * CRL issuer is refused, as the RFC advises against it.
 */
export function skipDistributionPoints(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  while (reader.at < reader.end) skipPoint(reader)
  ascend(reader, outer)
}

function skipPoint(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  const isNamed = peekTag(reader) === explicit(0)
  if (isNamed) {
    const afterName = descend(reader, explicit(0))
    skipNames(reader, FULL_NAME)
    ascend(reader, afterName)
  }
  if (peekTag(reader) === REASONS) skipBits(reader, REASONS)
  if (peekTag(reader) === CRL_ISSUER) skipNames(reader, CRL_ISSUER)
  else if (!isNamed) throw fault(reader, 'has a CRL distribution point without a name or an issuer')
  ascend(reader, outer)
}
