/** A leaf, or sixteen branches that are selected by four bits of the key's hash. */
type HashTree<Value> = ReadonlyMap<string, Value> | readonly (HashTree<Value> | null)[]

/** An immutable map. Adding or removing an entry copies one path of the tree and shares the rest. */
export interface ImmutableMap<Value> {
  readonly size: number
  readonly tree: HashTree<Value>
}

const MAX_LEAF_ENTRIES = 16
const BITS_PER_LEVEL = 4
const BRANCHES_PER_LEVEL = 16
const HASH_BITS = 32

export const emptyImmutableMap = <Value>(): ImmutableMap<Value> => ({ size: 0, tree: new Map() })

const isLeaf = <Value>(tree: HashTree<Value>): tree is ReadonlyMap<string, Value> => tree instanceof Map

/** Hashes a key with FNV-1a and a final mixing step, so that similar ids are also spread evenly. */
function hashKey(key: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at += 1) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return (hash ^ (hash >>> 13)) >>> 0
}

const branchIndexAt = (hash: number, depth: number): number => (hash >>> depth) & (BRANCHES_PER_LEVEL - 1)

export function lookUpEntry<Value>(map: ImmutableMap<Value>, key: string): Value | null {
  const hash = hashKey(key)
  let tree: HashTree<Value> | null = map.tree
  for (let depth = 0; tree !== null; depth += BITS_PER_LEVEL) {
    if (isLeaf(tree)) return tree.get(key) ?? null
    tree = tree[branchIndexAt(hash, depth)] ?? null
  }
  return null
}

function insertInto<Value>(
  tree: HashTree<Value>,
  hash: number,
  depth: number,
  key: string,
  value: Value,
): HashTree<Value> {
  if (isLeaf(tree)) {
    const leaf = new Map(tree).set(key, value)
    if (leaf.size <= MAX_LEAF_ENTRIES || depth >= HASH_BITS) return leaf
    const branches = Array.from({ length: BRANCHES_PER_LEVEL }, () => new Map<string, Value>())
    for (const [each, held] of leaf) branches[branchIndexAt(hashKey(each), depth)]?.set(each, held)
    return branches.map((branch) => (branch.size === 0 ? null : branch))
  }
  const at = branchIndexAt(hash, depth)
  return tree.with(at, insertInto(tree[at] ?? new Map<string, Value>(), hash, depth + BITS_PER_LEVEL, key, value))
}

function removeFrom<Value>(tree: HashTree<Value>, hash: number, depth: number, key: string): HashTree<Value> | null {
  if (isLeaf(tree)) {
    const leaf = new Map(tree)
    leaf.delete(key)
    return leaf.size === 0 ? null : leaf
  }
  const at = branchIndexAt(hash, depth)
  const branch = tree[at] ?? null
  const branches = tree.with(at, branch === null ? null : removeFrom(branch, hash, depth + BITS_PER_LEVEL, key))
  return branches.every((each) => each === null) ? null : branches
}

export function withEntry<Value>(map: ImmutableMap<Value>, key: string, value: Value): ImmutableMap<Value> {
  const size = lookUpEntry(map, key) === null ? map.size + 1 : map.size
  return { size, tree: insertInto(map.tree, hashKey(key), 0, key, value) }
}

/** Removes an entry. Returns the same map if it has no such key. */
export function withoutEntry<Value>(map: ImmutableMap<Value>, key: string): ImmutableMap<Value> {
  if (lookUpEntry(map, key) === null) return map
  return { size: map.size - 1, tree: removeFrom(map.tree, hashKey(key), 0, key) ?? new Map() }
}

function* walkTree<Value>(tree: HashTree<Value> | null): Generator<Value, void, void> {
  if (tree === null) return
  if (isLeaf(tree)) yield* tree.values()
  else for (const branch of tree) yield* walkTree(branch)
}

/** Yields the values in no particular order. */
export const valuesOfMap = <Value>(map: ImmutableMap<Value>): Generator<Value, void, void> => walkTree(map.tree)

/** An entry that differs between two maps. The value from one map is null if that map does not contain the key. */
export interface EntryDifference<Value> {
  readonly key: string
  readonly before: Value | null
  readonly after: Value | null
}

function collectTreeEntries<Value>(tree: HashTree<Value> | null): ReadonlyMap<string, Value> {
  if (tree === null) return new Map()
  return isLeaf(tree) ? tree : new Map(tree.flatMap((branch) => [...collectTreeEntries(branch)]))
}

function* diffTrees<Value>(
  before: HashTree<Value> | null,
  after: HashTree<Value> | null,
): Generator<EntryDifference<Value>, void, void> {
  if (before === after) return
  if (before !== null && after !== null && !isLeaf(before) && !isLeaf(after)) {
    for (let at = 0; at < BRANCHES_PER_LEVEL; at += 1) yield* diffTrees(before[at] ?? null, after[at] ?? null)
    return
  }
  const [old, now] = [collectTreeEntries(before), collectTreeEntries(after)]
  for (const [key, value] of old) if (now.get(key) !== value) yield { key, before: value, after: now.get(key) ?? null }
  for (const [key, value] of now) if (!old.has(key)) yield { key, before: null, after: value }
}

/**
 * Yields the differences between a map and one that was derived from it. The cost depends on the number of changes, not
 * on the size of the maps.
 */
export const diffMaps = <Value>(
  before: ImmutableMap<Value>,
  after: ImmutableMap<Value>,
): Generator<EntryDifference<Value>, void, void> => diffTrees(before.tree, after.tree)
