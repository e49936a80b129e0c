// A poll is a worker's request for its tasks. A worker with nothing to tell lets its poll stay open, which makes it a
// quiet poll. In place of a response without news, the server then sends a heartbeat. A heartbeat has no content, so it
// changes no task, value or eviction.
//
// A round is one pass of the worker's loop, which usually has one poll. During a quiet poll, each heartbeat ends a
// round. So the worker then does what it would do between two polls: it repairs the files of its tasks, and repeats its
// reports. If its next poll would differ from the open one, it aborts the open one, and the loop polls again at once.

import { OUTDATED } from '@leastwise/protocol/links/block-links.ts'
import type { LinkedIdentity } from '../read-identity-link.ts'
import type { Reporter } from '../reporter.ts'
import type { WorkerTasks } from '../runs/worker-tasks.ts'
import type { AnswerDeadline } from './answer-deadline.ts'

interface QuietParts extends Reporter {
  readonly link: LinkedIdentity
  readonly tasks: WorkerTasks
}

export interface QuietPoll {
  /** @param isServerLeft - Whether the identity has switched to another server since this poll began. */
  readonly onHeartbeat: (isServerLeft?: boolean) => void
  /** Resolves when no check of the files is running. Until then, nothing else may touch the tasks. */
  readonly checked: () => Promise<void>
}

/** Returns null if the worker has something to tell, such as a blocked task or a receipt that is still due. */
export function beginQuietPoll(parts: QuietParts, deadline: AnswerDeadline): QuietPoll | null {
  const { link, tasks } = parts
  if (!tasks.isSettled()) return null
  // The credentials are the worker's certificate and roots, as one text.
  const credentialsAtStart = link.credentials()
  let runningCheck: Promise<void> | undefined

  const check = async (isServerLeft: boolean): Promise<void> => {
    await tasks.repair().catch(parts.report)
    const hasRenewed = link.credentials() !== credentialsAtStart
    const isOutdated = hasRenewed || isServerLeft || !tasks.isSettled() || !deadline.isStillWanted()
    if (isOutdated) deadline.abort(OUTDATED)
    else {
      parts.endRound()
      tasks.repeatReports()
    }
    runningCheck = undefined
  }
  return {
    onHeartbeat: (isServerLeft = false) => {
      deadline.restart()
      // A heartbeat also tells the identity that the server has no newer eviction list.
      link.confirmList()
      // The loop handles the response only after `checked`. So no second check starts while one runs, or the checks of
      // a slow machine would queue up and delay the response.
      runningCheck ??= check(isServerLeft)
    },
    checked: async () => await runningCheck,
  }
}
