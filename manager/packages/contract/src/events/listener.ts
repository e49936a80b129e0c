/**
 * Calls a listener of the application. If the listener throws, the error becomes an uncaught exception, and the calling
 * code continues.
 */
export function callListener<Told>(listener: (told: Told) => void, told: Told): void {
  try {
    listener(told)
  } catch (error) {
    process.nextTick(() => {
      throw error
    })
  }
}
