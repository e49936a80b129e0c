// A persistent map that shares all but one path with its previous version. With ten thousand entries, `put` copies
// about four small objects. The map is a trie over the characters of the key. A branch has at most one child for each
// character, and the child '' for a key that ends there. It consists of plain objects, so it can be stored as JSON. The
// keys are hashes and random ids, which keeps the trie shallow.

interface Leaf<V> {
  readonly key: string
  readonly value: V
}

interface Branch<V> {
  readonly children: Readonly<Record<string, MapNode<V>>>
}

export type MapNode<V> = Leaf<V> | Branch<V>

/** An immutable map with string keys. */
export interface PersistentMap<V> {
  readonly size: number
  readonly root: MapNode<V> | null
}

const EMPTY: PersistentMap<never> = { size: 0, root: null }

export const emptyMap = <V>(): PersistentMap<V> => EMPTY

export function get<V>(map: PersistentMap<V>, key: string): V | null {
  let node = map.root
  for (let depth = 0; node !== null; depth += 1) {
    if ('key' in node) return node.key === key ? node.value : null
    node = node.children[key.charAt(depth)] ?? null
  }
  return null
}

export function put<V>(map: PersistentMap<V>, key: string, value: V): PersistentMap<V> {
  const leaf = { key, value }
  if (map.root === null) return { size: 1, root: leaf }
  const size = get(map, key) === null ? map.size + 1 : map.size
  return { size, root: putAt(map.root, leaf, 0) }
}

/** Returns the map without these keys. It copies each branch once, however many of the keys are below it. */
export function remove<V>(map: PersistentMap<V>, keys: readonly string[]): PersistentMap<V> {
  const presentKeys = [...new Set(keys)].filter((key) => get(map, key) !== null)
  if (map.root === null || presentKeys.length === 0) return map
  return { size: map.size - presentKeys.length, root: removeAt(map.root, presentKeys, 0) }
}

export function* values<V>(map: PersistentMap<V>): Generator<V, void, void> {
  if (map.root !== null) yield* valuesOf(map.root)
}

/** Returns the map without the entries whose key fails the test. */
export function filterKeys<V>(map: PersistentMap<V>, isKept: (key: string) => boolean): PersistentMap<V> {
  const droppedKeys: string[] = []
  const visit = (node: MapNode<V>): void => {
    if (!('key' in node)) for (const child of Object.values(node.children)) visit(child)
    else if (!isKept(node.key)) droppedKeys.push(node.key)
  }
  if (map.root !== null) visit(map.root)
  return remove(map, droppedKeys)
}

/** Replaces each value by the result of `update`. It copies each branch once, and shares the unchanged ones. */
export const mapValues = <V>({ size, root }: PersistentMap<V>, update: (value: V) => V): PersistentMap<V> => ({
  size,
  root: root === null ? null : mapValuesAt(root, update),
})

function mapValuesAt<V>(node: MapNode<V>, update: (value: V) => V): MapNode<V> {
  if ('key' in node) {
    const value = update(node.value)
    return value === node.value ? node : { key: node.key, value }
  }
  const children: Record<string, MapNode<V>> = {}
  let hasChanged = false
  for (const [step, child] of Object.entries(node.children)) {
    children[step] = mapValuesAt(child, update)
    hasChanged ||= children[step] !== child
  }
  return hasChanged ? { children } : node
}

function putAt<V>(node: MapNode<V>, leaf: Leaf<V>, depth: number): MapNode<V> {
  const step = leaf.key.charAt(depth)
  if ('key' in node) {
    if (node.key === leaf.key) return leaf
    return putAt({ children: { [node.key.charAt(depth)]: node } }, leaf, depth)
  }
  const child = node.children[step]
  return { children: { ...node.children, [step]: child === undefined ? leaf : putAt(child, leaf, depth + 1) } }
}

/** Each of the keys must be at or below this node. Returns `null` if no entry is left. */
function removeAt<V>(node: MapNode<V>, keys: readonly string[], depth: number): MapNode<V> | null {
  if ('key' in node) return null
  const keysByStep = Map.groupBy(keys, (key) => key.charAt(depth))
  const children: Record<string, MapNode<V>> = {}
  for (const [step, child] of Object.entries(node.children)) {
    const keysBelow = keysByStep.get(step)
    const remainingChild = keysBelow === undefined ? child : removeAt(child, keysBelow, depth + 1)
    if (remainingChild !== null) children[step] = remainingChild
  }
  const [firstChild, secondChild] = Object.values(children)
  if (firstChild === undefined) return null
  // A branch with a single leaf is replaced by that leaf. So the shape depends only on the keys, and not on the order
  // of operations.
  const hasSingleLeaf = secondChild === undefined && 'key' in firstChild
  return hasSingleLeaf ? firstChild : { children }
}

function* valuesOf<V>(node: MapNode<V>): Generator<V, void, void> {
  if ('key' in node) {
    yield node.value
    return
  }
  for (const child of Object.values(node.children)) yield* valuesOf(child)
}
