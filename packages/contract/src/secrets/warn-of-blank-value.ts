import { describeBlankValue, isBlankValue } from '@leastwise/base'
import { warnOnce } from '../system/warn-once.ts'

/** Emits `LEASTWISE_BLANK_VALUE` for a value of only white space. Anything but a string or bytes is ignored. */
export function warnOfBlankValue(name: string, value: unknown): void {
  if ((typeof value === 'string' || value instanceof Uint8Array) && isBlankValue(value))
    warnOnce('LEASTWISE_BLANK_VALUE', describeBlankValue(name))
}
