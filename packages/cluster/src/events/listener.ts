/**
 * Calls a listener of the host. An error from the listener reaches the host as an uncaught exception, and the caller
 * continues.
 */
export function tell<Told>(listener: (told: Told) => void, told: Told): void {
  try {
    listener(told)
  } catch (error) {
    process.nextTick(() => {
      throw error
    })
  }
}
