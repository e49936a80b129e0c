const handedOver = /* @__PURE__ */ new WeakSet<object>()

/** Marks a large value that our own code has made and never changes. So the call that gets it needs no copy. */
export function handOver<Value extends object>(value: Value): Value {
  handedOver.add(value)
  return value
}

export const isHandedOver = (value: object): boolean => handedOver.has(value)
