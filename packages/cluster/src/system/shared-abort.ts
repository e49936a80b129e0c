import { setMaxListeners } from 'node:events'

/** A controller whose signal any number of waits may share. Node warns of a leak at the eleventh listener otherwise. */
export function createSharedAbort(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
