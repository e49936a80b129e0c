import { describeBlankValue, isBlankValue } from '@leastwise/base'

export function emitBlankWarning(message: string): void {
  process.emitWarning(message, { code: 'LEASTWISE_BLANK_VALUE' })
}

/** Warns of a value of only white space. Anything but a string or bytes is ignored. */
export function warnOfBlankValue(name: string, value: unknown): void {
  if ((typeof value === 'string' || value instanceof Uint8Array) && isBlankValue(value))
    emitBlankWarning(describeBlankValue(name))
}
