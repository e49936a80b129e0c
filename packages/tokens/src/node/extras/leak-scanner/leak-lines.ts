// Counts lines in a stream of bytes, so that the report of a leak names the line that an editor shows. The encoding is
// unknown, and may change within a file.
//
// Plain text has one byte for each ASCII character. Wide text is UTF-16 or UTF-32, with a stride of two or four bytes.
// `createLineCounter` switches between the two:
//
// 1. `readPlain` reads until a zero byte, which an ASCII character has in wide text.
// 2. `widen` guesses the stride and the byte order. If the text before the zero seems wide too, the counter goes back.
// 3. `readWide` reads until a long run of ASCII bytes. Then step 1 follows again.
//
// `at` is the offset in the stream of the first byte that is not counted yet. `bytes` is the part of the stream
// that is in memory, and `base` is its offset.

const LINE_FEED = 10
const CARRIAGE_RETURN = 13
/** This many ASCII bytes in a row indicate that the text is not UTF-16. */
const PLAIN_RUN = 24
/** The number of following bytes that a line counter needs to detect the encoding at a position. */
export const LOOK_AHEAD: number = 2 * PLAIN_RUN
/** Text that is valid UTF-8 for this many bytes is assumed to be UTF-8. */
const TRIED_AS_UTF8 = 4096

interface Form {
  readonly stride: 2 | 4
  readonly isBigEndian: boolean
}

/** The byte order marks. The form null stands for UTF-8. */
const ORDER_MARKS: readonly (readonly [mark: readonly number[], form: Form | null])[] = [
  [[0xff, 0xfe, 0, 0], { stride: 4, isBigEndian: false }],
  [[0, 0, 0xfe, 0xff], { stride: 4, isBigEndian: true }],
  [[0xff, 0xfe], { stride: 2, isBigEndian: false }],
  [[0xfe, 0xff], { stride: 2, isBigEndian: true }],
  [[0xef, 0xbb, 0xbf], null],
]

/** Whether the byte is printable ASCII or white space. */
const isPlain = (byte: number | undefined): boolean =>
  byte !== undefined && ((byte >= 0x20 && byte < 0x7f) || (byte >= 9 && byte <= CARRIAGE_RETURN))

/** A run of plain text, with the evidence that it is not wide text. */
interface PlainRun {
  /** Whether the run began with so much ASCII that it cannot be wide text. */
  readonly isSure: boolean
  /** The counter's position when the run began. The counter goes back there if the run turns out to be wide text. */
  readonly start: number
  readonly line: number
  readonly lineOffset: number
  /** Whether the bytes that were checked are valid UTF-8. */
  isUtf8: boolean
  /** The number of bytes that the last UTF-8 character still needs. */
  missingBytes: number
  /** Whether each line of the run has ended with CR LF. */
  hasOnlyCrLf: boolean
}

const FIRST_RUN: Readonly<PlainRun> = {
  isSure: false,
  start: 0,
  line: 1,
  lineOffset: 0,
  isUtf8: true,
  missingBytes: 0,
  hasOnlyCrLf: true,
}

/** The state of `createLineCounter`. */
interface Cursor {
  at: number
  line: number
  lineOffset: number
  /** The encoding of the present wide text, or null in plain text. */
  form: Form | null
  /** Whether the stream begins with a byte order mark. */
  isMarked: boolean
  /** The latest run of plain text. */
  plain: PlainRun
}

/** Tracks the current line in a byte stream. */
export interface LineCounter {
  /**
   * Counts the lines up to the stream offset `until`. `bytes` starts at the offset `base`, which must be before the
   * first uncounted byte. It must include {@link LOOK_AHEAD} bytes after `until`, unless the stream ends earlier.
   */
  readonly advance: (bytes: Buffer, base: number, until: number) => void
  readonly line: () => number
  /** Returns the stream offset of the first byte of the current line. */
  readonly lineOffset: () => number
}

/** Creates a line counter that treats each byte 0x0A as a line end. Zero bytes of a binary file do not mislead it. */
export function createFeedCounter(): LineCounter {
  let at = 0
  let line = 1
  let lineOffset = 0
  const advance = (bytes: Buffer, base: number, until: number): void => {
    const counted = bytes.subarray(0, until - base)
    for (let feed = counted.indexOf(LINE_FEED, at - base); feed >= 0; feed = counted.indexOf(LINE_FEED, feed + 1)) {
      line += 1
      lineOffset = base + feed + 1
    }
    at = Math.max(at, until)
  }
  return { advance, line: () => line, lineOffset: () => lineOffset }
}

/** A line counter that also reports whether the stream begins with a byte order mark. */
export interface WideLineCounter extends LineCounter {
  readonly isMarked: () => boolean
}

/**
 * Creates a line counter for text that switches between UTF-8, UTF-16 and UTF-32. An example is a UTF-8 file to which
 * PowerShell has appended UTF-16. It counts lines as editors do: a byte 0x0A inside a wider character does not end a
 * line.
 */
export function createLineCounter(): WideLineCounter {
  const cursor: Cursor = { at: 0, line: 1, lineOffset: 0, form: null, isMarked: false, plain: { ...FIRST_RUN } }
  const advance = (bytes: Buffer, base: number, until: number): void => {
    if (cursor.at === 0 && until > 0) readMark(cursor, bytes)
    // Each reader stops early where the text changes between plain and wide.
    while (cursor.at < until) {
      if (cursor.form === null) readPlain(cursor, bytes, base, until)
      else readWide(cursor, bytes, base, until, cursor.form)
    }
  }
  return { advance, line: () => cursor.line, lineOffset: () => cursor.lineOffset, isMarked: () => cursor.isMarked }
}

/** Skips a byte order mark at the start of the stream, and takes its encoding. */
function readMark(cursor: Cursor, bytes: Buffer): void {
  const [mark, found] = ORDER_MARKS.find(([each]) => each.every((byte, index) => bytes[index] === byte)) ?? []
  // If ASCII text follows, these bytes are not treated as a byte order mark of UTF-16 or UTF-32.
  if (mark === undefined || found === undefined || (found !== null && isPlainRun(bytes, mark.length))) return
  cursor.isMarked = true
  cursor.form = found
  cursor.at = mark.length
  cursor.lineOffset = mark.length
  cursor.plain = { ...cursor.plain, start: cursor.at, lineOffset: cursor.lineOffset }
}

/** Records whether the run is still valid UTF-8 with this byte. `looksPlain` uses that as evidence. */
function checkUtf8(plain: PlainRun, byte: number): void {
  if (plain.missingBytes > 0) {
    plain.isUtf8 &&= byte >= 0x80 && byte < 0xc0
    plain.missingBytes -= 1
  } else if (byte >= 0x80) {
    plain.isUtf8 &&= byte >= 0xc2 && byte < 0xf5
    plain.missingBytes = byte < 0xe0 ? 1 : byte < 0xf0 ? 2 : 3
  }
}

/** Reads single-byte text, until a zero byte indicates UTF-16 or UTF-32. */
function readPlain(cursor: Cursor, bytes: Buffer, base: number, until: number): void {
  // A zero up to two bytes beyond `until` can still belong to a character that begins before it.
  const zero = bytes.subarray(0, until + 2 - base).indexOf(0, cursor.at - base)
  // The byte before a zero may belong to the same wide character, so the plain text ends before it.
  const end = zero < 0 ? until : Math.max(cursor.at, base + zero - 1)
  for (; cursor.at < end && cursor.at - cursor.plain.start < TRIED_AS_UTF8 && cursor.plain.isUtf8; cursor.at += 1) {
    const byte = bytes[cursor.at - base] ?? 0
    checkUtf8(cursor.plain, byte)
    if (byte === LINE_FEED) endLine(cursor, cursor.at + 1, bytes[cursor.at - base - 1] === CARRIAGE_RETURN)
  }
  // The rest needs no check for UTF-8, so a faster search finds its line ends.
  const rest = bytes.subarray(0, end - base)
  for (let feed = rest.indexOf(LINE_FEED, cursor.at - base); feed >= 0; feed = rest.indexOf(LINE_FEED, feed + 1))
    endLine(cursor, base + feed + 1, bytes[feed - 1] === CARRIAGE_RETURN)
  cursor.at = Math.max(cursor.at, end)
  if (zero >= 0) widen(cursor, bytes, base, base + zero)
}

function endLine(cursor: Cursor, next: number, isCrLf: boolean): void {
  cursor.line += 1
  cursor.lineOffset = next
  cursor.plain.hasOnlyCrLf &&= isCrLf
}

/** Whether the latest run was probably plain. Wide text without ASCII has no zero bytes, so it is read as plain too. */
function looksPlain({ at, line, lineOffset, plain }: Cursor): boolean {
  const hasLines = line > plain.line
  // Valid UTF-8 counts as plain, unless it is short and has a line end in its middle. A few wide characters can be
  // valid UTF-8 by chance, and that byte 0x0A is then half of a character.
  if (plain.isUtf8) return !hasLines || lineOffset === at || at - plain.start >= PLAIN_RUN
  // Other text is plain if its lines end as on Windows, whose code pages are no UTF-8. CR LF is rarely there by chance.
  return hasLines && plain.hasOnlyCrLf
}

/** Switches to wide text at a zero byte. If the bytes before it were probably wide too, they are counted again. */
function widen(cursor: Cursor, bytes: Buffer, base: number, zero: number): void {
  // An ASCII character has three zero bytes in UTF-32, and one in UTF-16.
  const stride = bytes[zero - base + 1] === 0 && bytes[zero - base + 2] === 0 ? 4 : 2
  if (!cursor.plain.isSure && !looksPlain(cursor)) {
    cursor.at = cursor.plain.start
    cursor.line = cursor.plain.line
    cursor.lineOffset = cursor.plain.lineOffset
  }
  // A zero at the start of a code unit means big-endian text.
  cursor.form = { stride, isBigEndian: (zero - cursor.at) % 2 === 0 }
}

/** Reads UTF-16 or UTF-32, until a long run of ASCII indicates plain text. */
function readWide(cursor: Cursor, bytes: Buffer, base: number, until: number, { stride, isBigEndian }: Form): void {
  // The place in a code unit of the byte that holds an ASCII character.
  const asciiByte = isBigEndian ? stride - 1 : 0
  for (; cursor.at < until; cursor.at += stride) {
    const index = cursor.at - base
    if (isPlain(bytes[index]) && isPlain(bytes[index + 1]) && isPlainRun(bytes, index)) {
      cursor.form = null
      cursor.plain = { ...FIRST_RUN, isSure: true, start: cursor.at, line: cursor.line, lineOffset: cursor.lineOffset }
      return
    }
    // An odd number of bytes was inserted. The loop adds 2, so subtracting 1 moves on by one byte, and realigns.
    if (stride === 2 && isShifted(bytes, index, isBigEndian ? 1 : 0)) cursor.at -= 1
    else if (bytes[index + asciiByte] === LINE_FEED && hasZeroPadding(bytes, index, stride, asciiByte)) {
      cursor.line += 1
      cursor.lineOffset = cursor.at + stride
    }
  }
}

function isPlainRun(bytes: Buffer, start: number): boolean {
  for (let index = start; index < start + PLAIN_RUN; index += 1) if (!isPlain(bytes[index])) return false
  return true
}

/** Whether the next three UTF-16 characters each have a zero byte at `asciiByte`, and none on the other side. */
function isShifted(bytes: Buffer, start: number, asciiByte: 0 | 1): boolean {
  for (let index = start; index < start + 6; index += 2)
    if (bytes[index + asciiByte] !== 0 || bytes[index + 1 - asciiByte] === 0) return false
  return true
}

/** Whether all bytes of the code unit at `start` are zero, except the byte at the index `asciiByte`. */
function hasZeroPadding(bytes: Buffer, start: number, stride: number, asciiByte: number): boolean {
  for (let index = 0; index < stride; index += 1) if (index !== asciiByte && bytes[start + index] !== 0) return false
  return true
}
