// Tells the server which tasks have finished, so that it releases them. A report is repeated until a set shows that the
// grant is gone. A blocked task, which this machine could not start, is only named in each poll, and keeps its grant.
//
// A grant assigns a task to this node. A set is the server's list of the node's grants, or of their changes.

import { type Clock, createDeadline } from '@leastwise/base'
import type { IdentityLink } from '@leastwise/protocol/links/block-links.ts'
import type { AssignmentSet } from '@leastwise/secrets/assignments/assignment-set.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import type { Outcome } from '../task-outcome.ts'

/** These ids and their exit codes need less than 16 KiB, the limit of a request. */
const MAX_IN_REQUEST = 200
/** No honest server sends a longer id. With longer ids, a poll could exceed the limit of a request. */
const MAX_ID_LENGTH = 64
// Limit: time for the report of a finished task. Beyond it: it is repeated.
const REPORT_TIMEOUT_MS = 5000

/** No method rejects. */
export interface EndReports {
  /** Reports how the task of a grant has ended. A blocked task is only noted for `nextBlocked`. */
  readonly add: (grantId: string, outcome: Outcome) => void
  /** The number of blocked grants that the last set still had. */
  readonly countBlocked: () => number
  /** Returns as many blocked grants as fit a request. The next call continues with the others. */
  readonly nextBlocked: () => readonly string[]
  /**
   * Call it with each set of the server. Only a set without the grant proves its release, because a server that is
   * restored from a backup may have lost a report.
   */
  readonly follow: (set: AssignmentSet<SentTask>) => void
  /** Reports each finished grant again that the last set still had. */
  readonly repeat: () => void
  /** Waits for the report under way, and makes a last attempt for the grants whose report has failed. */
  readonly flush: () => Promise<void>
  /** Whether the server has yet to accept a report. */
  readonly hasUnreported: () => boolean
}

/** The grants whose tasks have finished. */
interface FinishedGrants {
  readonly exitCodesByGrant: Map<string, number | null>
  /** Those whose report the server has yet to accept. */
  readonly unreportedIds: Set<string>
}

/** Sends the reports of finished grants, one request at a time. */
interface ReportSender {
  /** Begins to send what is unreported, unless a report is under way. That one then sends it too. */
  readonly begin: () => void
  /** Returns the report under way. */
  readonly running: () => Promise<void> | undefined
}

function createReportSender(
  { exitCodesByGrant, unreportedIds }: FinishedGrants,
  send: NonNullable<IdentityLink['askSecrets']>,
  clock: Clock,
  onFailure: (error: unknown, isRepeated: boolean) => void,
): ReportSender {
  let runningReport: Promise<void> | undefined
  let hasFailed = false
  const sendUnreported = async (): Promise<void> => {
    try {
      // Tasks that end in the same moment share a request.
      await Promise.resolve()
      while (unreportedIds.size > 0) {
        const ended = [...unreportedIds].slice(0, MAX_IN_REQUEST)
        using deadline = createDeadline(undefined, REPORT_TIMEOUT_MS, clock)
        const exitCodes = ended.map((grantId) => exitCodesByGrant.get(grantId))
        // A side request never takes the connection of the polls. Behind a load balancer, a new connection may lead the
        // polls to another server, which would have to send all tasks and values again.
        await send({ ended, exitCodes }, deadline.signal, { isSideRequest: true })
        for (const grantId of ended) unreportedIds.delete(grantId)
      }
      hasFailed = false
    } catch (error) {
      onFailure(error, hasFailed)
      hasFailed = true
    }
    runningReport = undefined
  }
  return {
    begin: () => {
      if (unreportedIds.size > 0) runningReport ??= sendUnreported()
    },
    running: () => runningReport,
  }
}

/** @param onFailure - Gets an error, and whether the attempt before it has failed too. */
export function createEndReports(
  send: NonNullable<IdentityLink['askSecrets']>,
  clock: Clock,
  onFailure: (error: unknown, isRepeated: boolean) => void,
): EndReports {
  const finished: FinishedGrants = { exitCodesByGrant: new Map(), unreportedIds: new Set() }
  const { exitCodesByGrant, unreportedIds } = finished
  const blockedIds = new Set<string>()
  /** The grants that the server still lists for this node. */
  const grantedIds = new Set<string>()
  const sender = createReportSender(finished, send, clock, onFailure)

  const reportGrants = (grantIds: Iterable<string>): void => {
    for (const grantId of grantIds) unreportedIds.add(grantId)
    sender.begin()
  }
  const forgetReleased = (): void => {
    for (const grants of [exitCodesByGrant, unreportedIds, blockedIds]) {
      for (const grantId of grants.keys()) if (!grantedIds.has(grantId)) grants.delete(grantId)
    }
  }
  return {
    add: (grantId, outcome) => {
      if (!grantedIds.has(grantId) || grantId.length > MAX_ID_LENGTH) return
      if (outcome === 'blocked') blockedIds.add(grantId)
      else {
        exitCodesByGrant.set(grantId, outcome)
        reportGrants([grantId])
      }
    },
    countBlocked: () => blockedIds.size,
    nextBlocked: () => {
      const grantIds = [...blockedIds].slice(0, MAX_IN_REQUEST)
      // These ids move to the end of `blockedIds`, so that the next call begins with the others.
      for (const grantId of grantIds) blockedIds.delete(grantId)
      for (const grantId of grantIds) blockedIds.add(grantId)
      return grantIds
    },
    follow: ({ type, changes }) => {
      if (type === 'complete') grantedIds.clear()
      for (const { action, item } of changes) {
        if (item.kind !== 'task') continue
        // In a set, the `id` of a task is the id of its grant.
        if (action === 'update') grantedIds.add(item.task.id)
        else grantedIds.delete(item.id)
      }
      forgetReleased()
    },
    repeat: () => {
      if (sender.running() === undefined) reportGrants(exitCodesByGrant.keys())
    },
    hasUnreported: () => unreportedIds.size > 0,
    flush: async () => {
      await sender.running()
      sender.begin()
      await sender.running()
    },
  }
}
