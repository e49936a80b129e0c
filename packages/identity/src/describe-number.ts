/** For the message about a wrong number. It names any other value by its type, because that may be a secret. */
export const describeNumber = (value: unknown): string =>
  typeof value === 'number' || value === undefined || value === null ? String(value) : `a value of type ${typeof value}`
