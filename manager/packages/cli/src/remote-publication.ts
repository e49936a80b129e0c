import type { RemoteManager } from '@leastwise/operator'
import {
  createPublicationSync,
  type PublicationSync,
  type PublicationSyncOptions,
} from '@leastwise/operator/publication-sync'
import { createRemoteCaller } from '@leastwise/operator/remote-caller'
import type { PublicationExchange } from '@leastwise/trust/node'

const ANSWER_TIMEOUT_MS = 30_000

/** Keeps a trust directory in step with the publication at a manager in another process. */
export const createRemotePublicationSync = (
  publisher: PublicationExchange,
  manager: string | RemoteManager,
  options: PublicationSyncOptions,
): PublicationSync =>
  createPublicationSync(
    publisher,
    createRemoteCaller(manager, new AbortController().signal, ANSWER_TIMEOUT_MS),
    options,
  )
