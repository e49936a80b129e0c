import { formatDuration, formatLabels, type ServiceAnswer, type ServiceDetails } from '@leastwise/contract'
import type { OutputStyle } from '../flags/command.ts'
import { formatFieldList, truncateEnd } from './table.ts'
import { formatCommandOrSpec, formatTaskIdentity } from './task-in-words.ts'
import { formatTasks } from './task-table.ts'

const formatRunningCopyCount = ({ running, replicas }: ServiceAnswer): string => `${running}/${replicas}`

/** Returns a notice with the reason why a service is in the state `waiting`. Returns null for any other state. */
export const formatServiceWaitingNotice = ({ state, reason = '' }: ServiceAnswer): string | null =>
  state === 'waiting' ? `the service waits: ${reason}` : null

/** For the answer to an update that names an image. A new image would have begun an update. */
export const formatSameTagNotice = ({ name, state, replicas, image = '' }: ServiceAnswer): string | null =>
  state === 'settled' && replicas > 0 && !image.includes('@')
    ? `no copy is replaced, because the service has this tag already; to pull the tag again, run service restart ${name}`
    : null

/** Says what `service wait` waits for. Returns null if the wait is about to end. */
export function formatServiceProgress(service: ServiceAnswer): string | null {
  const { name, state, running, replicas, monitorMs } = service
  const { reason = running < replicas ? 'a copy starts' : `a new copy must run for ${formatDuration(monitorMs)}` } =
    service
  if (state === 'settled' || state === 'update-stopped') return null
  return `waiting for ${name} (${formatRunningCopyCount(service)} copies run): ${reason}`
}

/** Formats the answer of `service ls`. Long values are truncated, and `service inspect` shows them in full. */
export const formatServices = (services: readonly ServiceAnswer[], { list }: OutputStyle): string =>
  list(
    ['NAME', 'COPIES', 'STATE', 'ZONE', 'SECRETS', 'WORK', 'REASON'],
    services.map((service) => [
      ...[service.name, formatRunningCopyCount(service), service.state, service.zone ?? '-'],
      truncateEnd(service.secrets.map(({ name }) => name).join(',') || '-', 24),
      ...[truncateEnd(formatCommandOrSpec(service), 32), truncateEnd(service.reason ?? '-', 240)],
    ]),
    'There are no services. To create one: leastwise service create --name NAME -- COMMAND',
  )

export function formatServiceDetails(service: ServiceDetails, style: OutputStyle): string {
  const { secrets, templates, env, stopGraceMs, reason, nodeId } = service
  const tasks = [...service.endedTasks, ...service.tasks]
  const optional = (name: string, value: string | undefined) => (value === undefined ? [] : [[name, value] as const])
  const fields = formatFieldList([
    ['NAME', service.name],
    ['COPIES', formatRunningCopyCount(service)],
    ['STATE', service.state],
    ...optional('REASON', reason),
    nodeId === undefined ? ['ZONE', service.zone ?? '-'] : ['NODE', nodeId],
    ...(service.nodeLabels === undefined ? [] : [['LABELS', formatLabels(service.nodeLabels)] as const]),
    ['WORK', formatCommandOrSpec(service)],
    ...optional('DIGEST', service.imageDigest),
    ...optional('VOLUMES', service.volumeNodeIds && `on ${service.volumeNodeIds.join(', ')}`),
    ['SECRETS', secrets.map(({ name, target }) => (name === target ? name : `${name} as ${target}`)).join(',') || '-'],
    ...optional('FILES', templates?.join(',')),
    ...optional('ENV', env?.join(',')),
    ...optional('IDENTITY', service.identity && formatTaskIdentity(service.identity)),
    ...optional('GRACE', stopGraceMs === undefined ? undefined : formatDuration(stopGraceMs)),
    ...optional('RESTART', service.restartOnSecretChange ? 'when a secret changes' : undefined),
    ...optional('FAILURE', service.pauseOnFailure && 'pauses an update'),
    ['LOST', `after ${formatDuration(service.lostAfterMs)}`],
    ['MONITOR', formatDuration(service.monitorMs)],
    ['REVISION', String(service.revision)],
    ['CREATED', style.instant(service.createdAt)],
    ['UPDATED', style.instant(service.updatedAt)],
  ])
  if (tasks.length === 0) return fields
  return `${fields}\n\n${formatTasks(tasks, style)}\n\nWhat a task has printed: leastwise task logs TASK`
}
