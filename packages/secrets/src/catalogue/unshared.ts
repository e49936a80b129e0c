import { tagOf } from '@leastwise/base'

/** Copies a list of names or a record of labels, unless it is frozen. So no event or result can change a state. */
export function unshared<Value>(value: Value): Value {
  if (Object.isFrozen(value)) return value
  if (Array.isArray(value)) return [...(value as unknown[])] as Value
  // An application's database may have returned another type.
  return tagOf(value) === 'Object' ? { ...value } : value
}
