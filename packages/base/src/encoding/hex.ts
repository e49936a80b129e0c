const DIGITS = /* @__PURE__ */ Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0))
const high = (byte: number): number => DIGITS[byte >> 4] ?? 0
const low = (byte: number): number => DIGITS[byte & 0x0f] ?? 0

/** Formats four bytes. One string of eight characters is much faster to make than eight strings. */
function fourBytes(bytes: Uint8Array, at: number): string {
  const a = bytes[at] ?? 0
  const b = bytes[at + 1] ?? 0
  const c = bytes[at + 2] ?? 0
  const d = bytes[at + 3] ?? 0
  return String.fromCharCode(high(a), low(a), high(b), low(b), high(c), low(c), high(d), low(d))
}

/** Formats the bytes from `start` to `end` as lower-case hex. The default is all bytes. */
export function formatHex(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  let text = ''
  let at = start
  for (; at + 4 <= end; at += 4) text += fourBytes(bytes, at)
  for (; at < end; at += 1) text += String.fromCharCode(high(bytes[at] ?? 0), low(bytes[at] ?? 0))
  return text
}
