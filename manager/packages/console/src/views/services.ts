import { formatCount, formatNumber } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html, joinContent } from '../html/markup.ts'
import {
  badge,
  chips,
  command,
  detail,
  facts,
  formatLabels,
  fullTime,
  itemLink,
  NOTHING,
  nodeLink,
  panel,
  secretLinks,
} from '../html/parts.ts'
import type { Service } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { renderProblems } from './problems.ts'
import { formatWork, renderTasks } from './tasks.ts'
import { zoneLink } from './zones.ts'

const formatCopies = ({ running, replicas }: Service): string => `${formatNumber(running)} of ${formatNumber(replicas)}`

/** Returns the next step for a service that cannot go on by itself; null for any other service. */
function renderRemedy({ name, state }: Service): Content {
  if (state === 'update-stopped')
    return [
      ['Remove the cause, and try the update again.', command`service restart ${name}`],
      ['Or give up the update.', command`service rollback ${name}`],
    ]
  return state === 'waiting'
    ? ['Remove the cause. The manager then goes on by itself.', command`service wait ${name}`]
    : null
}

export async function showServices(context: ViewContext): Promise<View> {
  const services = await context.manager.services.list()
  return {
    title: 'Services',
    summary: `${formatCount(services.length, 'service')}.`,
    content: panel(
      renderList(context, {
        noun: 'services',
        isMain: true,
        items: services,
        columns: {
          Service: (service) => [itemLink(context, 'services', service.name), detail(formatWork(service))],
          State: ({ state }) => badge(state),
          Running: formatCopies,
          Zone: ({ zone }) => zone ?? NOTHING,
          Secrets: ({ secrets }) => secretLinks(context, secrets),
          Reason: ({ reason }) => reason ?? NOTHING,
        },
        textsOf: (service) => [
          ...[service.name, formatWork(service), service.state, service.zone, service.reason],
          ...service.secrets.map(({ name }) => name),
        ],
        stateOf: ({ state }) => state,
        empty: ['There are no services. To create one:', command`service create --name NAME -- COMMAND`],
      }),
    ),
  }
}

export async function showService(context: ViewContext, name: string): Promise<View> {
  const service = await context.manager.services.inspect(name)
  const { zone, nodeId, nodeLabels, reason, imageDigest, volumeNodeIds } = service
  const remedy = renderRemedy(service)
  const details = facts({
    Runs: formatWork(service),
    'Image digest': imageDigest === undefined ? undefined : html`<code class="digest">${imageDigest}</code>`,
    Progress: remedy === null ? reason : undefined,
    Zone: zone === undefined ? undefined : zoneLink(context, zone),
    Node: nodeId === undefined ? undefined : nodeLink(context, nodeId),
    'Node labels': nodeLabels === undefined ? undefined : chips(formatLabels(nodeLabels)),
    Secrets: secretLinks(context, service.secrets),
    'Data on': volumeNodeIds && joinContent(volumeNodeIds.map((id) => nodeLink(context, id))),
    Revision: service.revision,
    Changed: fullTime(service.updatedAt, context.now),
  })
  return {
    title: service.name,
    summary: html`${badge(service.state)} Service with ${formatCopies(service)} copies running`,
    content: [
      renderProblems(context, remedy === null ? [] : [{ text: reason ?? service.state, remedy }]),
      panel(details, 'Service'),
      panel(renderTasks(context, [...service.tasks, ...service.endedTasks]), 'Tasks'),
    ],
  }
}
