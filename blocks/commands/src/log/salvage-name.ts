const NAME = /^\d{20}-\d{20}\.salvage$/
const DIGITS = 20

const padded = (index: bigint): string => index.toString().padStart(DIGITS, '0')

/** Returns the name of the salvage file for the entries from `first` to `last`. A log ignores files with such names. */
export const salvageName = (first: bigint, last: bigint): string => `${padded(first)}-${padded(last)}.salvage`

/** Whether this is a name that {@link salvageName} returns. */
export const isSalvageName = (name: string): boolean => NAME.test(name)
