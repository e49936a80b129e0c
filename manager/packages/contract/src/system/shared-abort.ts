import { setMaxListeners } from 'node:events'

/**
 * Creates a controller whose signal may have any number of listeners. By default, Node warns of a leak at the eleventh
 * listener.
 */
export function createSharedAbortController(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
