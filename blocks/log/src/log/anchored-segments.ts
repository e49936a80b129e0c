import type { AnchorGuard } from '../anchor/anchor-guard.ts'
import type { Segments } from '../files/segments.ts'

/**
 * Wraps the segments of a log so that writes advance the rollback anchor. The anchor only points to durable data. It
 * moves to the end of the log before any data is removed. So a log that was not rolled back always contains the
 * position that its anchor stores.
 */
export function anchoredSegments(segments: Segments, guard: AnchorGuard): Segments {
  const anchorEnd = async (): Promise<void> => {
    await guard.settle(segments.place)
  }
  const { list, firstIndex, last, place, terms, read, state, close } = segments
  return {
    // The methods are listed one by one, so that a new method that writes cannot bypass the anchor by accident.
    list,
    firstIndex,
    last,
    place,
    terms,
    read,
    state,
    close,
    commit: async (commit) => {
      await segments.commit(commit)
      await guard.moved(segments.place)
    },
    roll: async () => {
      const begun = await segments.roll()
      // A snapshot will name this segment as its base. Opening the log may then skip the earlier segments, so the
      // anchor must not point into them.
      await anchorEnd()
      return begun
    },
    restart: async (from, state, keep) => {
      // Anchor the end of the log first. The new segment's header records that last tag. After a crash, the header may
      // be the only place where opening finds the tag.
      await anchorEnd()
      const gone = await segments.restart(from, state, keep)
      await anchorEnd()
      return gone
    },
    reseal: async (key, snapshot, from) => {
      // Anchor the end of the log first. The first segment under the new key records that last tag. After a crash, its
      // header may be the only place where opening finds the tag.
      await anchorEnd()
      const refused = await segments.reseal(key, snapshot, from)
      await anchorEnd()
      return refused
    },
    drop: async (unwanted) => {
      await anchorEnd()
      await segments.drop(unwanted)
    },
    end: async () => {
      await segments.end()
      await anchorEnd()
    },
  }
}
