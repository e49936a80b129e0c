const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d
const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf]

/**
 * Whether the value of a secret has nothing but line ends, as the output of `echo "$UNSET"` has. Windows PowerShell
 * writes a byte order mark before them.
 */
export function isEmptyValue(value: string | Uint8Array): boolean {
  if (typeof value === 'string') return /^\uFEFF?[\r\n]*$/.test(value)
  const hasMark = BYTE_ORDER_MARK.every((byte, at) => value[at] === byte)
  const content = hasMark ? value.subarray(BYTE_ORDER_MARK.length) : value
  return content.every((byte) => byte === LINE_FEED || byte === CARRIAGE_RETURN)
}
