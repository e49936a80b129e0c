import { html, type Markup } from '../html/markup.ts'
import { pathOf } from '../html/parts.ts'
import type { Node } from '../ports.ts'
import type { ViewContext } from '../view.ts'

/** Stands for the nodes without a zone. No zone can have this name, and it sorts after all zones. */
const NO_ZONE = '~'

export const zoneOf = ({ zone }: { readonly zone?: string }): string => zone ?? NO_ZONE

export const formatZone = (zone: string): string => (zone === NO_ZONE ? 'no zone' : zone)

export const zoneLink = (context: ViewContext, zone: string): Markup =>
  html`<a href="${pathOf(context, 'nodes', { zone })}">${formatZone(zone)}</a>`

/** Returns the nodes of each zone, with the zones in alphabetical order. */
export function groupByZone(nodes: Iterable<Node>): ReadonlyMap<string, readonly Node[]> {
  const zones = new Map<string, Node[]>()
  for (const node of nodes) {
    const group = zones.get(zoneOf(node))
    if (group === undefined) zones.set(zoneOf(node), [node])
    else group.push(node)
  }
  return new Map([...zones].sort(([a], [b]) => (a < b ? -1 : 1)))
}
