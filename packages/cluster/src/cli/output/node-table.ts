import type { NodeAnswer } from '../../contract/answers.ts'
import type { Style } from '../flags/command.ts'
import { cutMiddle, hostInWords, table } from './table.ts'

const LINE_WIDTH = 100
/** A zone's name is never truncated to less than this width. */
const ZONE_WIDTH = 10
const GAP = 2

const idOf = ({ id, thisManager }: NodeAnswer): string => (thisManager ? `${id} *` : id)
const widest = (cells: readonly string[]): number => cells.reduce((width, { length }) => Math.max(width, length), 0)
const lastHeard = ({ state, heardAt }: NodeAnswer, { instant }: Style): string =>
  state === 'ready' ? 'now' : instant(heardAt ?? null)

/** The columns of the first release, which scripts read by position. */
const formatForScripts = (nodes: readonly NodeAnswer[], style: Style): string =>
  table(
    ['ID', 'ROLE', 'STATE', 'CERTIFICATE', 'VALID UNTIL', 'SERIAL', 'ZONE', 'HOST', 'LAST HEARD'],
    nodes.map((node) => [
      ...[idOf(node), node.role, node.state, node.certificate, style.instant(node.notAfter), node.serial],
      ...[node.zone ?? '-', node.host ?? '-', lastHeard(node, style)],
    ]),
  )

/**
 * Formats the answer of `node ls`. For `leastwise` a line has at most 100 columns. Where names are long, the
 * certificate is left out first, and then the names are cut.
 */
export function formatNodes(nodes: readonly NodeAnswer[], style: Style): string {
  if (style.isForScripts) return formatForScripts(nodes, style)
  const column = (heading: string, cellOf: (node: NodeAnswer) => string): string[] => [heading, ...nodes.map(cellOf)]
  const start = [column('ID', idOf), column('ROLE', ({ role }) => role), column('STATE', ({ state }) => state)]
  const heard = column('LAST HEARD', (node) => lastHeard(node, style))
  const zones = column('ZONE', ({ zone }) => zone ?? '-')
  const hosts = column('HOST', ({ host }) => hostInWords(host, LINE_WIDTH))
  // The date without the time is enough here, because `status` warns of a certificate that expires soon.
  const certificates = column('VALID UNTIL', ({ certificate, notAfter }) =>
    certificate === 'issued' ? style.instant(notAfter).slice(0, 'YYYY-MM-DD'.length) : certificate,
  )
  const forNames = [...start, heard].reduce((left, cells) => left - widest(cells) - GAP, LINE_WIDTH - GAP)
  const zoneWidth = Math.min(widest(zones), Math.max(ZONE_WIDTH, forNames - widest(hosts)))
  const hasRoom = widest(zones) + widest(hosts) + GAP + widest(certificates) <= forNames
  const columns = [
    ...start,
    zones.map((zone) => cutMiddle(zone, zoneWidth)),
    hosts.map((host) => cutMiddle(host, forNames - zoneWidth)),
    heard,
    ...(hasRoom ? [certificates] : []),
  ]
  const rowAt = (at: number): readonly string[] => columns.map((cells) => cells[at] ?? '')
  return style.list(
    rowAt(0),
    nodes.map((_, at) => rowAt(at + 1)),
    'The cluster has no members.',
  )
}
