const LINE_FEED = 0x0a

/** Tracks the current line in a stream of bytes. */
export interface LineCounter {
  /**
   * Counts the lines up to the stream offset `until`. `bytes` starts at the offset `base`, which must not be after the
   * first uncounted byte.
   */
  readonly advance: (bytes: Buffer, base: number, until: number) => void
  readonly line: () => number
  /** Returns the stream offset of the first byte of the current line. */
  readonly lineOffset: () => number
}

/**
 * Creates a line counter that treats each byte 0x0A as a line end. In UTF-16 and UTF-32, that byte can also be a part of
 * another character, so the count may be too high there.
 */
export function createLineCounter(): LineCounter {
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
