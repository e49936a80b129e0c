import { listenForAbort } from '../../abortable.ts'
import { encodeDescription } from '../../wire/description.ts'
import { runUnaryCall } from './manager-link.ts'
import type { AgentSessionOptions } from './session-options.ts'

/**
 * Sends the node's description with an extra heartbeat whenever the worker's labels change, until the session ends. A
 * manager that does not know the field takes the call as a plain heartbeat.
 */
export async function sendChangedLabels({
  calls,
  description,
  sessionId,
  signal,
  worker: { labels: source },
}: AgentSessionOptions & { readonly sessionId: string }): Promise<void> {
  if (source === undefined) {
    using abortion = listenForAbort(signal)
    await abortion.aborted
    return
  }
  for (let sent = description.labels; ; ) {
    signal.throwIfAborted()
    const labels = { ...description.labels, ...source.current() }
    if (JSON.stringify(labels) === JSON.stringify(sent)) await source.changed({ signal })
    else {
      const request = { sessionId, description: encodeDescription({ ...description, labels }) }
      await runUnaryCall(signal, async (options) => await calls().dispatcher.heartbeat(request, options))
      sent = labels
    }
  }
}
