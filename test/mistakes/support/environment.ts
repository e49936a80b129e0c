/** Runs the work while each object inherits these fields. */
export async function whilePolluted<Result>(fields: object, work: () => Result): Promise<Awaited<Result>> {
  Object.assign(Object.prototype, fields)
  try {
    return await work()
  } finally {
    for (const name of Object.keys(fields)) Reflect.deleteProperty(Object.prototype, name)
  }
}

/** Sets variables until the end of the scope. */
export function setVariables(variables: Readonly<Record<string, string>>): Disposable {
  const before = { ...process.env }
  Object.assign(process.env, variables)
  return {
    [Symbol.dispose]: () => {
      for (const name of Object.keys(variables))
        if (name in before) process.env[name] = before[name]
        else Reflect.deleteProperty(process.env, name)
    },
  }
}
