import type { Waiting } from './port.ts'

/**
 * Returns the options for a callback of the application. A call or a stream creates its signal on first use, and most
 * callbacks never read it. The options are a separate object, so that the callback can destructure them.
 */
export const waitingOf = (source: Waiting): Waiting => ({
  get signal() {
    return source.signal
  },
})
