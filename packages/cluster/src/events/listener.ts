/** Calls a listener of the host. What it throws is the host's own, and reaches it as an uncaught error; whoever calls goes on. */
export function tell<Told>(listener: (told: Told) => void, told: Told): void {
  try {
    listener(told)
  } catch (error) {
    process.nextTick(() => {
      throw error
    })
  }
}
