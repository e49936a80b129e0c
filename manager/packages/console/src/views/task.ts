import { formatDuration } from '../html/format.ts'
import { type Content, html } from '../html/markup.ts'
import { badge, command, facts, fullTime, identifier, itemLink, nodeLink, panel, secretLinks } from '../html/parts.ts'
import type { View, ViewContext } from '../view.ts'
import { formatReason, formatWork, stateOf } from './tasks.ts'
import { zoneLink } from './zones.ts'

export async function showTask(context: ViewContext, id: string): Promise<View | undefined> {
  const { manager, now } = context
  const listed = (await manager.tasks.list({ id: [id] })).find((one) => one.id === id)
  if (listed === undefined) return undefined
  const task = (await manager.tasks.inspect?.(id)) ?? listed
  const { service, zone, timeoutMs } = task
  const time = (at: number | null | undefined): Content => (typeof at === 'number' ? fullTime(at, now) : undefined)
  const details = facts({
    Reason: formatReason(task) ?? undefined,
    'Exit code': task.exitCode ?? undefined,
    Service: service === undefined ? undefined : itemLink(context, 'services', service),
    Node: nodeLink(context, task.nodeId, task.host),
    Zone: zone === undefined ? undefined : zoneLink(context, zone),
    Secrets: secretLinks(context, task.secrets),
    'Time limit': timeoutMs === undefined ? undefined : formatDuration(timeoutMs),
    Created: time(task.createdAt),
    Started: time(task.startedAt),
    Ended: time(task.endedAt),
    'To read its output': command`task logs ${id}`,
    'To remove it': command`task rm ${id}`,
  })
  return {
    title: formatWork(task),
    summary: html`${badge(stateOf(task))} Task ${identifier(id)}`,
    content: panel(details, 'Task'),
  }
}
