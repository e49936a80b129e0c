import { type Membership, nodeOf } from '@leastwise/identity'
import { systemClock } from '@leastwise/raftlog/node'
import { EtcdLogError, type Leadership, type SharedLog } from '@leastwise/raftlog-etcd'
import type { Announce } from '../../../contract/events.ts'
import { codeOf } from '../../../errors.ts'
import { ENTRIES_PER_SNAPSHOT } from '../../../storage/log-store.ts'
import { unsignedIn } from '../../ca/issuing/unsigned.ts'
import type { BackgroundWork } from '../../ports/engine.ts'
import { admitManagers } from './admission.ts'
import { isMemberOf } from './member-id.ts'
import type { EtcdMember } from './open-log.ts'
import { removeMembers } from './remove-members.ts'

/** A silent leader is replaced after that long. */
export const LEADERSHIP_MS = 4000
/** The manager that admitted a node signs for it at once; whoever leads steps in when it did not. */
const PATIENCE_MS = 1000
const PAUSE_MS = 500
/** A large state is kept more rarely, so that a snapshot adds no more than this to an entry. */
const SNAPSHOT_BYTES_AN_ENTRY = 1024

const PASSING: ReadonlySet<string> = new Set([
  'APPEND_UNKNOWN',
  // Somebody has to make room; until then this manager goes on answering.
  'ETCD_FULL',
  'ETCD_UNREACHABLE',
  'LEADERSHIP_LOST',
  // Another manager does the same work, or has done it.
  'LOG_CONFLICT',
  'MEMBER_UNKNOWN',
])

const isPassing = (error: unknown): boolean => error instanceof EtcdLogError && PASSING.has(error.code)

/** Waits to lead, does what one manager does for all, and waits again when it lost the lead. */
export async function leadForAll(
  member: EtcdMember,
  work: BackgroundWork,
  { signal }: { readonly signal: AbortSignal },
): Promise<void> {
  for (;;) {
    await using leadership = await lead(member.log, signal)
    work.announce({ event: 'leading', nodeId: member.nodeId })
    const ends = AbortSignal.any([leadership.signal, signal])
    const jobs = [signLeftovers, keepSnapshots, expelRemoved, letIn]
    await untilAllEnd(jobs, [member, work, ends], work.announce, ends)
    signal.throwIfAborted()
    work.announce({ event: 'leading-ended', nodeId: member.nodeId })
  }
}

async function lead(log: SharedLog, signal: AbortSignal): Promise<Leadership> {
  for (;;) {
    try {
      return await log.campaign({ name: 'manager', ttlMs: LEADERSHIP_MS, signal })
    } catch (error) {
      signal.throwIfAborted()
      if (!isPassing(error)) throw error
      await systemClock.sleep(PAUSE_MS, { signal })
    }
  }
}

/**
 * Repeats each of the jobs that failed, until the signal fires. None of them is worth a manager: what makes the log useless ends it by way of its
 * reader.
 */
export async function untilAllEnd<Given extends readonly unknown[]>(
  jobs: readonly ((...given: Given) => Promise<void>)[],
  given: Given,
  announce: Announce,
  ends: AbortSignal,
): Promise<void> {
  const hasEnded = (): boolean => ends.aborted
  const repeat = async (job: (typeof jobs)[number]): Promise<void> => {
    while (!hasEnded()) {
      try {
        await job(...given)
      } catch (error) {
        if (hasEnded()) return
        if (!isPassing(error)) announce({ event: 'background-failed', code: codeOf(error) ?? 'INTERNAL' })
      }
      await systemClock.sleep(PAUSE_MS, { signal: ends }).catch(() => undefined)
    }
  }
  await Promise.all(jobs.map(repeat))
}

/** Lets managers that join read the log. */
async function letIn({ etcd, log, keys }: EtcdMember, { store, now, announce }: BackgroundWork, signal: AbortSignal) {
  const onAdmitted = (memberId: string): void => {
    announce({ event: 'manager-admitted', memberId })
  }
  await admitManagers({ etcd, log, store, identity: keys.identity, now, onAdmitted, signal })
}

async function signLeftovers(_: EtcdMember, { store, issuing }: BackgroundWork, signal: AbortSignal): Promise<void> {
  for await (const _state of store.watch({ signal })) {
    const waiting = unsignedIn(store)
    if (waiting.length === 0) continue
    await systemClock.sleep(PATIENCE_MS, { signal })
    await issuing.issueAll(waiting)
  }
}

function isManager(members: Membership, memberId: string): boolean {
  const node = nodeOf(members, memberId.slice(0, memberId.lastIndexOf('.')))
  return node?.role === 'manager' && isMemberOf(memberId, node.nodeId)
}

/** Whether every member of the log is a manager now, and has a data key that no other one had. */
export const isReadByManagersAlone = (log: SharedLog, members: Membership): boolean =>
  !log.rotating && log.membership.members.every(({ id }) => isManager(members, id))

/** A manager that threw out another one may have died before it changed the data key, or before nothing lay under the old one. */
async function expelRemoved({ log }: EtcdMember, { store }: BackgroundWork, signal: AbortSignal): Promise<void> {
  for await (const { membership } of store.watch({ signal })) {
    if (isReadByManagersAlone(log, membership)) continue
    await systemClock.sleep(PATIENCE_MS, { signal })
    await log.refresh({ signal })
    // The members first: whoever is among them was a manager before, and this state knows it.
    await store.upToDate()
    const isGone = (id: string): boolean => !isManager(store.state().membership, id)
    await removeMembers(log, isGone, { snapshot: store.snapshot, signal })
    if (log.rotating) await log.rotateDek({ snapshot: store.snapshot, signal })
  }
}

async function keepSnapshots({ log }: EtcdMember, { store }: BackgroundWork, signal: AbortSignal): Promise<void> {
  let size = 0
  for await (const _state of store.watch({ signal })) {
    const entries = log.lastIndex - (log.snapshotAt?.index ?? 0n)
    if (entries < ENTRIES_PER_SNAPSHOT || Number(entries) * SNAPSHOT_BYTES_AN_ENTRY < size) continue
    const kept = await store.snapshot(0n)
    size = kept.data.length
    await log.saveSnapshot(kept)
    await log.compact(kept.index)
  }
}
