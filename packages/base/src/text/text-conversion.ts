/** A conversion shows at the start or at the end of a file. A whole file may be longer than the longest string. */
const SAMPLE_BYTES = 256

const CONVERSIONS: readonly (readonly [sign: RegExp, problem: string])[] = [
  [/l.e.a.s.t.w.i.s.e/, 'was converted to UTF-16; save it as UTF-8 without a byte order mark'],
  [/^\xef\xbb\xbf/, 'begins with a byte order mark (BOM); save it as UTF-8 without one'],
  [/\r/, 'has CRLF or CR line ends; convert them to LF'],
  [/^\s|\n\s|[\t ](?:\n|$)/, 'has added spaces or empty lines; remove them'],
  [/"\}$/, 'lacks its last line end; add one LF'],
]

/**
 * Says what an editor, Git or a file transfer has done to a refused state file or key file, and how to undo it. A
 * restore would be the wrong remedy, because it loses the later changes. Returns null for any other damage.
 */
export function describeConversion(bytes: Uint8Array): string | null {
  const start = String.fromCodePoint(...bytes.subarray(0, SAMPLE_BYTES))
  const sample = start + String.fromCodePoint(...bytes.subarray(SAMPLE_BYTES).subarray(-SAMPLE_BYTES))
  // Random bytes from a damaged disk often include a CR.
  const isOwnText = /^.{0,32}leastwise-[\s!-~]*$/s.test(sample.replaceAll('\0', ''))
  return isOwnText ? (CONVERSIONS.find(([sign]) => sign.test(sample))?.[1] ?? null) : null
}
