/** Runs each step, also after one has thrown, and then throws the first error. */
export function runAll(steps: readonly (() => unknown)[]): void {
  const errors: unknown[] = []
  for (const step of steps)
    try {
      step()
    } catch (error) {
      errors.push(error)
    }
  if (errors.length > 0) throw errors[0]
}
