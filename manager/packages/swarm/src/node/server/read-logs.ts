import type { LogBroker } from '../../manager/log-broker.ts'
import { requireField } from '../../wire/fields.ts'
import { decodeOutput, encodeOutputRange } from '../../wire/task-output.ts'
import { type ManagerLink, runStreamingCall } from '../client/manager-link.ts'

/**
 * Lets one manager read a task's output from another manager, to which the task's node is connected. The connection
 * between the managers is closed when the reading ends.
 *
 * @throws {@link SwarmError} as `read` of a {@link LogBroker} does, `MANAGER_UNREACHABLE` and other connection errors.
 */
export async function* readLogsThrough(
  link: ManagerLink,
  ...[task, { follow = false, since = 0, signal }]: Parameters<LogBroker['read']>
): ReturnType<LogBroker['read']> {
  using open = link
  const request = { ...task, options: encodeOutputRange({ follow, since }) }
  for await (const { message } of runStreamingCall(signal, (options) => open.logs.read(request, options)))
    yield decodeOutput(task.nodeId, requireField(message, 'manager', 'output'))
}
