import { abortRootRotation, rotateRoot, writeBackup } from '@leastwise/contract'
import { type AuditTrail, readPage } from '../parts/audit-trail.ts'

const OPERATIONS: readonly string[] = [writeBackup.path, rotateRoot.path, abortRootRotation.path]
/** A quote inside a name is escaped, so only a record's own field matches. */
const PATTERN = new RegExp(`"operation":"(${OPERATIONS.join('|')})"`)

const listOperations = (lines: readonly string[]): readonly string[] =>
  lines.flatMap((line) => PATTERN.exec(line)?.[1] ?? [])

const operationsByPage = new WeakMap<AuditTrail['pages'][number], readonly string[]>()

/**
 * Whether a root rotation has begun after the newest backup, and was not aborted.
 *
 * @param assumesBackup - Without it, the result is false if no backup is recorded.
 */
export function hasRootRotatedSinceBackup({ pages, lines }: AuditTrail, assumesBackup = false): boolean {
  const ofPages = pages.flatMap((page) => {
    const operations = operationsByPage.get(page) ?? listOperations(readPage(page))
    operationsByPage.set(page, operations)
    return operations
  })
  const all = [...ofPages, ...listOperations(lines)]
  const backup = all.lastIndexOf(writeBackup.path)
  return (
    (assumesBackup || backup >= 0) &&
    all.some((one, at) => at > backup && one === rotateRoot.path && all[at + 1] !== abortRootRotation.path)
  )
}
