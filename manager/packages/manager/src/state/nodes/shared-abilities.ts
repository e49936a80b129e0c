import { formatAbilities, type NodeAbilities, parseAbilities } from '@leastwise/contract'

/**
 * The abilities of the nodes in a manager's report, grouped so that many identical nodes take little space. Each entry
 * has the encoded abilities, and the indexes of the nodes with these abilities in the report's node list.
 */
export type GroupedNodeAbilities = readonly (readonly [abilities: string, positions: readonly number[]])[]

/**
 * The size limit for the abilities in a manager's report. Nodes declare their own abilities, and must not be able to
 * make the report too large.
 */
const MAX_ABILITIES_CHARS = 128 * 1024

/**
 * Groups the nodes by their abilities. If the groups exceed the size limit, the groups with the most nodes per
 * character of encoded text are kept.
 */
export function groupNodesByAbilities(nodes: readonly (NodeAbilities | null)[]): GroupedNodeAbilities {
  const groups = new Map<string, number[]>()
  for (const [position, abilities] of nodes.entries()) {
    if (abilities === null) continue
    const text = formatAbilities(abilities)
    const positions = groups.get(text) ?? []
    positions.push(position)
    groups.set(text, positions)
  }
  let chars = 0
  return [...groups]
    .sort(([a, ofA], [b, ofB]) => a.length / ofA.length - b.length / ofB.length)
    .filter(([text]) => (chars += text.length) <= MAX_ABILITIES_CHARS)
}

export const isGroupedNodeAbilities = (value: unknown): value is GroupedNodeAbilities =>
  Array.isArray(value) &&
  value.every(
    (entry: unknown) =>
      Array.isArray(entry) &&
      typeof entry[0] === 'string' &&
      Array.isArray(entry[1]) &&
      entry[1].every(Number.isSafeInteger),
  )

/** Returns the abilities of a report's nodes, by node id. */
export function readGroupedNodeAbilities(
  nodes: readonly string[],
  shared: GroupedNodeAbilities = [],
): ReadonlyMap<string, NodeAbilities> {
  const byNode = new Map<string, NodeAbilities>()
  for (const [text, positions] of shared) {
    const abilities = parseAbilities(text)
    for (const position of positions) byNode.set(nodes[position] ?? '', abilities)
  }
  return byNode
}
