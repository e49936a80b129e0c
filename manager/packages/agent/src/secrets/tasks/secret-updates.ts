import { type Clock, createBackoff } from '@leastwise/base'
import { type AnnounceNodeEvent, errorCodeOf, toPublicError } from '@leastwise/contract'
import type { SecretReporter } from '../receipts/secret-reports.ts'
import type { SecretUseTracker } from '../receipts/secret-uptake.ts'
import type { TaskSecrets, VersionsBySecretId, WipeReplacedFiles } from './task-secrets.ts'

/** How long replaced secret files are kept, so that a program can finish reading the files that it has open. */
const REPLACED_FILES_RETENTION_MS = 2_000
/**
 * The limit on sets of replaced files that are not wiped yet. At the limit, further updates wait. Only the newest
 * waiting update is delivered.
 */
const MAX_FORMER_FILE_SETS = 4
const RETRY_PAUSE_MS = 2_000
/**
 * The longest pause between two checks of a task whose signature was revoked. Each check tests whether the task is
 * signed again.
 */
const MAX_SIGNATURE_RECHECK_PAUSE_MS = 60_000
/**
 * The interval for checking a program that has no handler for the notification signal yet. The program may have just
 * started.
 */
const POLL_INTERVAL_MS = 100
const REPORT_UNHANDLED_SIGNAL_AFTER_MS = 2_000
const POLL_INTERVAL_AFTER_REPORT_MS = 1_000

interface SecretUpdaterOptions {
  readonly taskId: string
  readonly secrets: TaskSecrets
  readonly uptake: Pick<SecretUseTracker, 'renewed' | 'tell'>
  /** The signal that notifies programs of new values; null for none. */
  readonly signal: NodeJS.Signals | null
  /** Called when the task has new values. */
  readonly renewed: () => void
  readonly reporter: SecretReporter
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  /** Aborts when the task has ended. */
  readonly over: AbortSignal
}

/** Delivers new values to a running task. */
export interface SecretUpdater {
  /** Call this function when the task's secrets may have new values. A failed update is reported and retried. */
  readonly renew: () => void
  /** Call this function when a program has started, because the program may have missed a change of the secrets. */
  readonly tell: () => void
}

export function createSecretUpdater(options: SecretUpdaterOptions): SecretUpdater {
  const { taskId, secrets, uptake, signal, renewed, reporter, announce, clock, over } = options
  const formers = new Set<Promise<boolean>>()
  const isOver = (): boolean => over.aborted
  /** Sleeps, and rejects if the task ends meanwhile. */
  const pause = async (ms: number): Promise<void> => {
    await clock.sleep(ms, { signal: over })
  }
  let isDue = false
  let isBusy = false
  let isAllWiped = true
  let turn = 0
  /** The pause before the next check of a task whose signature was revoked. Null while such a pause is in progress. */
  const signatureBackoff = createBackoff({ firstMs: RETRY_PAUSE_MS, maxMs: MAX_SIGNATURE_RECHECK_PAUSE_MS })
  let isRecheckPlanned = false
  /** The secret versions that the task can read now, through the current path or a former path of its files. */
  let readable: VersionsBySecretId = secrets.versions()
  let reported: ReadonlySet<string> = new Set()

  /**
   * Reports each refused version to the manager once. Returns the errors of the versions that were not reported before.
   */
  const reportUnfit = (): readonly unknown[] => {
    const unfit = new Map(secrets.unfit().map((one) => [`${one.secretId} ${one.version}`, one]))
    const fresh = [...unfit].flatMap(([key, one]) => (reported.has(key) ? [] : [one]))
    reported = new Set(unfit.keys())
    for (const { secretId, version, error } of fresh)
      reporter.refused(taskId, secretId, version, toPublicError(error).message)
    return fresh.map(({ error }) => error)
  }
  const announceUnfit = (): void => {
    for (const error of reportUnfit()) announce({ event: 'secrets-delayed', taskId, ...toPublicError(error) })
  }
  const tellPrograms = async (): Promise<void> => {
    turn += 1
    const own = turn
    const [versions, began] = [readable, clock.now()]
    let isReported = false
    while (own === turn && !isOver()) {
      const reason = uptake.tell(versions)
      if (reason === null) return
      if (!isReported && clock.now() - began >= REPORT_UNHANDLED_SIGNAL_AFTER_MS) {
        isReported = true
        announce({ event: 'signal-unhandled', taskId })
        reporter.notNotified(taskId, versions, reason)
      }
      await pause(isReported ? POLL_INTERVAL_AFTER_REPORT_MS : POLL_INTERVAL_MS)
    }
  }
  const tell = (): void => {
    // The error is ignored, because `tellPrograms` rejects only when the task ends.
    tellPrograms().catch(() => undefined)
  }
  /** Wipes the replaced files, and returns whether that succeeded. Any remaining files are wiped when the task ends. */
  const wipe = async (wipeFormer: WipeReplacedFiles): Promise<boolean> =>
    await wipeFormer().then(
      () => true,
      (error: unknown) => {
        isAllWiped = false
        if (!isOver()) announce({ event: 'wipe-failed', taskId, ...toPublicError(error) })
        return false
      },
    )
  const wipeLater = (wipeFormer: WipeReplacedFiles): void => {
    const wiping = pause(REPLACED_FILES_RETENTION_MS)
      .then(
        async () => await wipe(wipeFormer),
        () => false,
      )
      .finally(() => {
        formers.delete(wiping)
        if (formers.size === 0 && isAllWiped && !isOver()) reporter.wiped(taskId, secrets.versions())
      })
    formers.add(wiping)
  }
  /**
   * Redirects the former paths to the new files, and then notifies the programs. A program may still use a former path:
   * its working directory, or a resolved path that it has stored.
   */
  const redirectAndTell = async (wipeFormer: WipeReplacedFiles, versions: VersionsBySecretId): Promise<void> => {
    const isRedirected = await wipeFormer({ keepOpenFiles: true }).then(
      () => true,
      async () => await wipe(wipeFormer),
    )
    if (!isRedirected) {
      reporter.notNotified(taskId, versions, 'the former files of the task cannot be removed')
      return
    }
    readable = versions
    tell()
  }
  const retryWhileRevoked = (): void => {
    if (isRecheckPlanned || !secrets.unfit().some(({ error }) => errorCodeOf(error) === 'TASK_UNTRUSTED')) return
    isRecheckPlanned = true
    pause(signatureBackoff.next()).then(
      () => {
        isRecheckPlanned = false
        requestRenewal()
      },
      () => undefined,
    )
  }
  const renew = async (): Promise<void> => {
    const wipeFormer = await secrets.renew()
    over.throwIfAborted()
    announceUnfit()
    retryWhileRevoked()
    if (wipeFormer === null) return
    const versions = secrets.versions()
    reporter.held(taskId, versions)
    announce({ event: 'secrets-updated', taskId })
    wipeLater(wipeFormer)
    uptake.renewed()
    renewed()
    if (signal !== null) await redirectAndTell(wipeFormer, versions)
    if (formers.size >= MAX_FORMER_FILE_SETS) await Promise.race(formers)
  }
  const run = async (): Promise<void> => {
    while (isDue && !isOver()) {
      isDue = false
      try {
        await renew()
      } catch (error) {
        if (isOver()) break
        reportUnfit()
        announce({ event: 'secrets-delayed', taskId, ...toPublicError(error) })
        isDue = true
        await pause(RETRY_PAUSE_MS).catch(() => undefined)
      }
    }
    isBusy = false
  }
  const requestRenewal = (): void => {
    isDue = true
    if (isBusy) return
    isBusy = true
    void run()
  }
  announceUnfit()
  return { tell, renew: requestRenewal }
}
