import { copySnapshot } from '@leastwise/raftlog/contract/own-copies.ts'
import type { HandleParts } from '../handle-parts.ts'
import type { HeadRecord } from '../head/head-record.ts'
import type { SharedLog } from '../shared-log.ts'
import { checkCompaction, checkInstalled, checkSnapshot, notShared } from '../shared-rules.ts'
import { compactLog, loadSnapshot, overtaken, putSnapshot } from './maintenance.ts'

/** Creates the methods that save, install and load the snapshots of an open log, and compact it. */
export function snapshotMethods({
  view,
  closing,
  check,
  alone,
}: HandleParts): Pick<SharedLog, 'compact' | 'installSnapshot' | 'loadSnapshot' | 'saveSnapshot'> {
  const record = (): HeadRecord => view.head().record

  return {
    saveSnapshot: async (given) => {
      check()
      const least = (now: HeadRecord): bigint => now.snapshot?.index ?? 1n
      checkSnapshot(given, least(record()), record().last)
      const snapshot = copySnapshot(given)
      await alone(async () => {
        const rule = (now: HeadRecord): void => {
          // It was new enough when it was handed over.
          if (snapshot.index < least(now)) throw overtaken()
          checkSnapshot(snapshot, least(now), now.last)
        }
        await putSnapshot(view, snapshot, { check: rule, restart: false }, closing)
      }).finally(snapshot.wipe)
    },
    installSnapshot: async (given, { state } = {}) => {
      check()
      if (state !== undefined) throw notShared()
      const snapshot = copySnapshot(given)
      await alone(async () => {
        const rule = ({ snapshot: newest, last }: HeadRecord): void => {
          checkInstalled(snapshot, newest?.index ?? 0n, last)
        }
        await putSnapshot(view, snapshot, { check: rule, restart: true }, closing)
      }).finally(snapshot.wipe)
    },
    loadSnapshot: async () => {
      check()
      return await loadSnapshot(view, closing)
    },
    compact: async (upTo) => {
      check()
      await alone(async () => {
        await view.refresh(closing)
        checkCompaction(upTo, record().snapshot?.index ?? 0n)
        await compactLog(view, upTo, closing)
      })
    },
  }
}
