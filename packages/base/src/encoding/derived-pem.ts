/**
 * This member is the object itself if its `pem` is a getter that encodes its `der`. No message from a network can have
 * a symbol, and a proxy that passes the member on is another object.
 */
export const DERIVED_PEM: unique symbol = /* @__PURE__ */ Symbol.for('leastwise.derived-pem')

/** Whether `pem` can hold nothing but `der`. A field of that name would hide the getter. */
export function hasDerivedPem(value: object): boolean {
  return Reflect.get(value, DERIVED_PEM) === value && !Object.hasOwn(value, 'pem')
}
