import { readFileSync } from 'node:fs'
import type { Warning } from '@leastwise/contract'
import type { OperationContext } from '../operation-context.ts'

const WARNING_FRACTION = 0.8

/** No usual system gives a process fewer open files. So a small manager never has to read its limit. */
const SMALLEST_FILE_LIMIT = 1024

/** Returns the number of files that this process may open, or Infinity if the system does not say. */
function readFileLimit(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? Infinity)
  } catch {
    return Infinity
  }
}

/** Warns if the nodes are near `maxConnections`, or their connections are near the process's limit of open files. */
export function listConnectionWarnings(
  { connectionUse }: Pick<OperationContext, 'connectionUse'>,
  fileLimit: () => number = readFileLimit,
): readonly Warning[] {
  if (connectionUse === undefined) return []
  const { nodes, connections, maxConnections } = connectionUse()
  const files = connections < SMALLEST_FILE_LIMIT * WARNING_FRACTION ? Infinity : fileLimit()
  const some = [
    ...(nodes < maxConnections * WARNING_FRACTION ? [] : [`maxConnections ${maxConnections}`]),
    ...(connections < files * WARNING_FRACTION ? [] : [`open files ${files}`]),
  ]
  return some.length === 0 ? [] : [{ kind: 'connections-high', count: nodes, some }]
}
