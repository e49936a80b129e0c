import type { StatusAnswer } from '../../contract/answers.ts'
import type { ManagerAnnouncement } from '../../contract/events.ts'
import type { Operation, Parts } from '../../contract/operator-request.ts'
import type { EventStream } from '../../events/event-stream.ts'
import type { Serving } from './serving.ts'

/** Returns the manager's status. Without `serving` the state is `before`. */
export const statusOf = (serving: Serving | null, before: 'locked' | 'starting'): StatusAnswer => ({
  state: serving === null ? before : serving.isReadOnly() ? 'read-only' : 'ready',
  clusterId: serving?.clusterId ?? '',
  nodeId: serving?.nodeId ?? '',
  address: serving?.address ?? '',
  pid: process.pid,
})

/**
 * Answers `status` at any time. It adds the cluster's overview if that is requested and available. Other managers are
 * not asked, since they may be the cause of a problem.
 */
export const statusOperation =
  (serving: () => Serving | null, before: () => 'locked' | 'starting'): Operation =>
  async (request) => {
    const now = serving()
    const wanted = request.bytes.length > 0 && request.body()['cluster'] === true
    const overview = wanted ? now?.operations.here['cluster/overview'] : undefined
    const cluster = overview === undefined ? {} : { cluster: await overview(request) }
    // `state` stays `ready`: scripts read it to learn whether this manager takes calls.
    const conditions = now?.conditions() ?? []
    const degraded = conditions.length > 0
    // The short answer keeps the fields of the first release while all is well.
    return { ...statusOf(now, before()), ...(wanted || degraded ? { degraded, conditions } : {}), ...cluster }
  }

/** Sends an operator the recent events, and with `follow` each new one as well. */
export const eventOperation =
  ({ recent, read }: EventStream<ManagerAnnouncement>): Operation =>
  ({ query }) => {
    const parts: Parts = (signal) => (query.has('follow') ? read({ signal }) : recent())
    return parts
  }
