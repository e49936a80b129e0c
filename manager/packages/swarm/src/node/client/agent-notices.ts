import { copyData, raceJobs } from '@leastwise/base'
import type { ManagerPool } from '../../client/manager-pool.ts'
import type { ManagerList } from '../../session-update.ts'
import type { SessionNotice } from '../../wire/session-message.ts'
import { errorCodeForEvent, errorCodeOf } from '../../wire/status.ts'
import type { AgentIdentity } from './agent-identity.ts'
import { createRetryingSaver } from './retrying-saver.ts'
import type { AgentSessionOptions } from './session/session-options.ts'

/** Options of {@link createSessionNoticeHandler}. */
export interface SessionNoticeHandlerOptions extends Pick<AgentSessionOptions, 'clock' | 'emit' | 'random'> {
  readonly pool: ManagerPool
  readonly identity: Pick<AgentIdentity, 'hasAdopted' | 'trust'>
  readonly saveManagers: (managers: ManagerList) => Promise<void>
  readonly askForRenewal: () => void
}

/** Handles the messages that a manager sends in a session. */
export interface SessionNoticeHandler {
  readonly take: (notice: SessionNotice) => Promise<void>
  /** Retries a refused or unsaved trust bundle, and an unsaved list of managers, until the signal aborts. */
  readonly retrySaves: (signal: AbortSignal) => Promise<void>
}

export function createSessionNoticeHandler(options: SessionNoticeHandlerOptions): SessionNoticeHandler {
  const { pool, identity, saveManagers, askForRenewal, emit, clock, random } = options
  const failed =
    (what: 'managers' | 'trust-bundle') =>
    (error: unknown, retryInMs: number): void => {
      emit({ type: 'save-failed', what, code: errorCodeForEvent(error), retryInMs })
    }
  // A refused bundle is validated again like an unsaved one. The cause may be a wrong clock of this machine, and the
  // manager may not send the bundle again. The refusal is reported once for each message.
  let isRefusalReported = false
  const trustBundles = createRetryingSaver<Uint8Array>({
    save: async (pem) => {
      await identity.trust(pem, (credentials) => emit({ type: 'trust-bundle', credentials }))
    },
    onFailure: (error, retryInMs) => {
      if (errorCodeOf(error) !== 'TRUST_BUNDLE_UNRELATED') failed('trust-bundle')(error, retryInMs)
      else if (!isRefusalReported) {
        isRefusalReported = true
        emit({ type: 'trust-bundle-refused', code: 'TRUST_BUNDLE_UNRELATED' })
      }
    },
    clock,
    random,
  })
  const managerLists = createRetryingSaver<ManagerList>({
    save: async (managers) => {
      await saveManagers(copyData(managers))
      emit({ type: 'managers', managers })
    },
    onFailure: failed('managers'),
    clock,
    random,
  })
  return {
    take: async (notice) => {
      const [first, ...rest] = notice.managers
      if (first !== undefined && pool.replace(notice.managers)) await managerLists.take([first, ...rest])
      if (notice.trustBundle !== null) {
        isRefusalReported = false
        if (identity.hasAdopted(notice.trustBundle)) trustBundles.forget()
        else await trustBundles.take(notice.trustBundle)
      }
      if (notice.certificate === 'rotate') askForRenewal()
    },
    retrySaves: async (signal) => {
      await raceJobs(signal, [trustBundles.retryFailed, managerLists.retryFailed])
    },
  }
}
