const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d

/** Whether the value of a secret has nothing but line ends, as the output of `echo "$UNSET"` has. */
export const isEmptyValue = (value: string | Uint8Array): boolean =>
  typeof value === 'string'
    ? !/[^\r\n]/.test(value)
    : value.every((byte) => byte === LINE_FEED || byte === CARRIAGE_RETURN)
