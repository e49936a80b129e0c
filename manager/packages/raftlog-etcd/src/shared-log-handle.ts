import { copyArgument, joinSignals } from '@leastwise/base'
import { campaign, LEADERSHIP_TTL_MS } from './etcd/campaign.ts'
import { appender } from './frames/appender.ts'
import { readMethods } from './frames/read-methods.ts'
import type { HandleParts } from './handle-parts.ts'
import type { HeadRecord } from './head/head-record.ts'
import { checkRemembered } from './head/remembered-head.ts'
import { keyMethods } from './keys/key-methods.ts'
import { pinOf } from './keys/roster.ts'
import type { LogView } from './log-view.ts'
import type { KeyPin, LogHead, SharedLog } from './shared-log.ts'
import { closedLog, notShared } from './shared-rules.ts'
import { snapshotMethods } from './snapshots/snapshot-methods.ts'

function headOf({ last }: HeadRecord): LogHead {
  return { index: last.index, term: last.term, frames: last.frames, tag: new Uint8Array(last.tag) }
}

/** The log behind a view that is loaded. */
export function sharedLog(view: LogView): SharedLog {
  const { parts } = view
  const closing = new AbortController()
  const appends = appender(view, closing.signal)
  let maintenance: Promise<unknown> = Promise.resolve()
  let closed = false
  let pin: KeyPin | null = null
  let close: Promise<void> | null = null

  const check = (): void => {
    if (closed) throw closedLog()
  }
  const record = (): HeadRecord => view.head().record
  const alone = async <T>(task: () => Promise<T>): Promise<T> => {
    const mine = maintenance.then(task)
    maintenance = mine.catch(() => undefined)
    return await mine
  }
  const handle: HandleParts = { view, closing: closing.signal, check, alone }
  const refuse = async (): Promise<never> => {
    await Promise.resolve()
    check()
    throw notShared()
  }

  const closeNow = async (): Promise<void> => {
    closed = true
    await appends.drained()
    closing.abort(closedLog())
    await maintenance
    // From here on nothing seals, so no value can come to lie under a key of zeros.
    pin = pinOf(view.roster(), parts.suite)
    view.forget()
  }
  const closeOnce = async (): Promise<void> => {
    await (close ??= closeNow())
  }

  return {
    get firstIndex() {
      return record().base.index + 1n
    },
    get lastIndex() {
      return record().last.index
    },
    get lastTerm() {
      return record().last.term
    },
    state: null,
    get snapshotAt() {
      const { snapshot } = record()
      return snapshot === null ? null : { index: snapshot.index, term: snapshot.term }
    },
    get rotating() {
      return view.roster().previous !== null
    },
    repair: null,
    get head() {
      return headOf(record())
    },
    ...readMethods(handle),
    ...snapshotMethods(handle),
    ...keyMethods(handle, () => pin ?? pinOf(view.roster(), parts.suite)),
    refresh: async ({ signal, remembered: given } = {}) => {
      check()
      const remembered = copyArgument(given)
      signal?.throwIfAborted()
      using joined = joinSignals(closing.signal, signal)
      const ends = joined.signal
      await view.learnRoster(ends)
      const head = await view.refresh(ends)
      if (remembered !== undefined) await checkRemembered(view, remembered, ends)
      return headOf(head.record)
    },
    append: async (entries, options = {}) => {
      check()
      options.signal?.throwIfAborted()
      if ('state' in options && options.state !== undefined) throw notShared()
      return await appends.append(entries, options)
    },
    saveState: refuse,
    rewrap: refuse,
    lock: refuse,
    campaign: async ({ name, ttlMs = LEADERSHIP_TTL_MS, signal }) => {
      check()
      const { etcd, clock, places, member } = parts
      const key = places.leader(name)
      return await campaign({ etcd, clock, key, name, memberId: member.id, ttlMs }, signal, closing.signal)
    },
    close: closeOnce,
    [Symbol.asyncDispose]: closeOnce,
  }
}
