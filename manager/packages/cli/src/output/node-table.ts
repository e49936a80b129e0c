import { formatLabels, type NodeAnswer, type NodeDetails } from '@leastwise/contract'
import type { OutputStyle } from '../flags/command.ts'
import { formatFieldList, formatHostName, truncateMiddle } from './table.ts'

const LINE_WIDTH = 100
/** A zone's name is never truncated to less than this width. */
const MIN_ZONE_COLUMN_WIDTH = 10
const COLUMN_GAP = 2

const formatNodeId = ({ id, thisManager }: NodeAnswer): string => (thisManager ? `${id} *` : id)
const formatNodeState = ({ state, drained }: NodeAnswer): string => (drained === true ? `${state},drained` : state)
const maxCellWidth = (cells: readonly string[]): number =>
  cells.reduce((width, { length }) => Math.max(width, length), 0)
const formatLastHeard = ({ state, heardAt }: NodeAnswer, { instant }: OutputStyle): string =>
  state === 'ready' ? 'now' : instant(heardAt ?? null)

/**
 * Formats the answer of `node ls`. A line has at most 100 characters before the labels. If names are too long, the
 * certificate column is left out first, and then the names are truncated.
 */
export function formatNodes(nodes: readonly NodeAnswer[], style: OutputStyle): string {
  const column = (heading: string, cellOf: (node: NodeAnswer) => string): string[] => [heading, ...nodes.map(cellOf)]
  const start = [column('ID', formatNodeId), column('ROLE', ({ role }) => role), column('STATE', formatNodeState)]
  const heard = column('LAST HEARD', (node) => formatLastHeard(node, style))
  const zones = column('ZONE', ({ zone }) => zone ?? '-')
  const hosts = column('HOST', ({ host }) => formatHostName(host, LINE_WIDTH))
  // The date without the time is enough here, because `status` warns of a certificate that expires soon.
  const certificates = column('VALID UNTIL', ({ certificate, notAfter }) =>
    certificate === 'issued' ? style.instant(notAfter).slice(0, 'YYYY-MM-DD'.length) : certificate,
  )
  const forNames = [...start, heard].reduce(
    (left, cells) => left - maxCellWidth(cells) - COLUMN_GAP,
    LINE_WIDTH - COLUMN_GAP,
  )
  const zoneWidth = Math.min(maxCellWidth(zones), Math.max(MIN_ZONE_COLUMN_WIDTH, forNames - maxCellWidth(hosts)))
  const hasRoom = maxCellWidth(zones) + maxCellWidth(hosts) + COLUMN_GAP + maxCellWidth(certificates) <= forNames
  const columns = [
    ...start,
    zones.map((zone) => truncateMiddle(zone, zoneWidth)),
    hosts.map((host) => truncateMiddle(host, forNames - zoneWidth)),
    heard,
    ...(hasRoom ? [certificates] : []),
    ...(nodes.some(({ labels }) => labels) ? [column('LABELS', ({ labels }) => formatLabels(labels) || '-')] : []),
  ]
  const rowAt = (at: number): readonly string[] => columns.map((cells) => cells[at] ?? '')
  return style.list(
    rowAt(0),
    nodes.map((_, at) => rowAt(at + 1)),
    'The cluster has no members.',
  )
}

function formatWhatNodeCanRun({ runs }: NodeDetails): string {
  if (runs === undefined) return '-'
  const functions = runs.handlers.map((name) => (name === '' ? 'a function without a name' : `function ${name}`))
  const all = [...(runs.programs ? ['programs'] : []), ...(runs.containers ? ['containers'] : []), ...functions]
  return all.join(', ') || 'nothing'
}

/** Formats the answer of `node inspect`. */
export const formatNodeDetails = (node: NodeDetails, style: OutputStyle): string =>
  formatFieldList([
    ['ID', formatNodeId(node)],
    ['ROLE', node.role],
    ['STATE', formatNodeState(node)],
    ['ZONE', node.zone ?? '-'],
    ...(node.labels === undefined ? [] : [['LABELS', formatLabels(node.labels)] as const]),
    ['HOST', formatHostName(node.host, Infinity)],
    ['HEARD', formatLastHeard(node, style)],
    ['JOINED', style.instant(node.admittedAt)],
    ['CERT', `${node.certificate}, serial ${node.serial}, valid until ${style.instant(node.notAfter)}`],
    [
      'TASKS',
      `${node.activeTasks}${node.runs?.maxTasks === undefined ? '' : `, at most ${node.runs.maxTasks} at once`}`,
    ],
    ['RUNS', formatWhatNodeCanRun(node)],
    ['VERSION', node.version ?? '-'],
  ])
