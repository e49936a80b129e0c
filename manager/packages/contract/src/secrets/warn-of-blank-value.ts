import { describeBlankValue, isBlankValue } from '@leastwise/base'

/** No secret is this large. Such a value must be refused without being decoded. */
const MAX_CHECKED = 2 ** 20

export function emitBlankWarning(message: string): void {
  process.emitWarning(message, { code: 'LEASTWISE_BLANK_VALUE' })
}

/** Looks at the value now, because the host may wipe it. The function warns once the secret's name is known. */
export function prepareBlankWarning(value: unknown): (name: string) => void {
  const isBlank =
    (typeof value === 'string' || value instanceof Uint8Array) && value.length <= MAX_CHECKED && isBlankValue(value)
  return (name) => {
    if (isBlank) emitBlankWarning(describeBlankValue(name))
  }
}

/** Warns of a value of only white space. Anything but a string or bytes is ignored. */
export function warnOfBlankValue(name: string, value: unknown): void {
  prepareBlankWarning(value)(name)
}
