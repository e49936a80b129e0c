import { type DerReader, descend, fault } from '../der/reader.ts'
import { BOOLEAN, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE } from '../der/tags.ts'
import { formatOid, readDefaultFalse, skipOid } from '../der/values.ts'

/**
 * The mask for the arc in a result of {@link enterShortExtension}. The eighth bit says whether the extension is
 * critical.
 */
export const ARC = 0x7f

/**
 * A fast path for {@link enterExtension} followed by {@link enterValue}. It handles a standard extension (2.5.29.x)
 * that is shorter than 128 bytes, by comparing its whole header at once.
 *
 * Exported for its own test.
 *
 * @returns The last arc of the extension's object identifier, plus 0x80 if the extension is critical. For any other
 *   extension it returns -1, and does not move the reader.
 */
export function enterShortExtension(reader: DerReader): number {
  const { bytes, at, end } = reader
  const length = bytes[at + 1] ?? 0
  const extensionEnd = at + 2 + length
  const arc = bytes[at + 6] ?? 0x80
  const critical = bytes[at + 7] === BOOLEAN
  const octetsAt = critical ? at + 10 : at + 7
  if (
    length >= 0x80 ||
    extensionEnd > end ||
    bytes[at] !== SEQUENCE ||
    bytes[at + 2] !== OBJECT_IDENTIFIER ||
    bytes[at + 3] !== 3 ||
    bytes[at + 4] !== 0x55 ||
    bytes[at + 5] !== 0x1d ||
    arc > ARC ||
    (critical && (bytes[at + 8] !== 1 || bytes[at + 9] !== 0xff)) ||
    bytes[octetsAt] !== OCTET_STRING ||
    bytes[octetsAt + 1] !== extensionEnd - octetsAt - 2
  )
    return -1
  reader.at = octetsAt + 2
  reader.end = extensionEnd
  return critical ? arc | 0x80 : arc
}

/**
 * Moves the reader into an extension, and returns its type. The type is the last arc for a standard extension
 * (2.5.29.x), and otherwise the object identifier in dotted form.
 */
export function enterExtension(reader: DerReader): number | string {
  descend(reader, SEQUENCE)
  return readType(reader)
}

/**
 * Moves the reader into the value of the current extension, and returns whether the extension is critical. Throws if
 * anything follows the value.
 */
export function enterValue(reader: DerReader): boolean {
  const critical = readDefaultFalse(reader)
  if (descend(reader, OCTET_STRING) !== reader.end) throw fault(reader, 'has more elements than its structure allows')
  return critical
}

/**
 * Reads an extension's object identifier. Returns its last arc for a standard extension (2.5.29.x), and otherwise the
 * whole identifier in dotted form.
 */
function readType(reader: DerReader): number | string {
  const start = skipOid(reader)
  const { bytes, at } = reader
  const standard = at - start === 3 && bytes[start] === 0x55 && bytes[start + 1] === 0x1d
  return standard ? (bytes[start + 2] ?? 0) : formatOid(bytes, start, at)
}
