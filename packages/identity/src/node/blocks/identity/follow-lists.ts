// Follows the CA's eviction lists. Each list brings the CA's roots, and may show that the machine's certificate is
// outdated, because its role or its root has changed. The machine then renews at once.
//
// Such a list can arrive at three times, and none of them loses a renewal:
//
// - No attempt is running. The list starts one.
// - An attempt is running, and fails. The renewer repeats it after a pause.
// - An attempt is running, and succeeds. Its certificate may be older than the list, so the list is handled again.

import type { Renewer } from '../../keys/renewer.ts'
import type { Credentials } from '../credentials.ts'
import { isOtherWriterError } from './identity-file.ts'
import { type Attempts, mustRenewAtOnce, type RenewalParts } from './renewal-attempt.ts'

/** Returns the function that the identity calls for each new eviction list. */
export function followLists(
  parts: RenewalParts,
  renewer: Renewer<Credentials>,
  attempts: Attempts,
): () => Promise<void> {
  const { credentials, evictions } = parts

  // Each change at the CA starts only one attempt, so that further calls do not cut the pause after a failure short.
  // A change is a list with a new number, or the new root of a rotation.
  let lastHandledChange = ''
  const renewIfOutdated = (): void => {
    const change = `${evictions.held.view.sequence} ${credentials.nextRoot()}`
    if (attempts.isRunning() || change === lastHandledChange || !mustRenewAtOnce(parts)) return
    lastHandledChange = change
    void renewer.renewNow()
  }

  const handleList = async (): Promise<void> => {
    try {
      // This stores the roots that the list has brought.
      await credentials.followRoots()
    } catch (error) {
      if (!isOtherWriterError(error)) throw error
      // Another process uses this identity by mistake, and has written first. An attempt begins by loading that state.
      if (!attempts.isRunning()) void renewer.renewNow()
    } finally {
      // A needed renewal begins even if the roots could not be stored, and tries to store them again. `renewNow` only
      // asks for the next attempt, so a second call here shares it with the call above.
      renewIfOutdated()
    }
  }

  // An attempt calls this listener while it is still running, when `renewIfOutdated` would do nothing. So the listener
  // waits for the next turn of the event loop.
  attempts.onSuccess(() => {
    setImmediate(() => {
      if (!parts.closed.aborted) handleList().catch(parts.report)
    })
  })

  return handleList
}
