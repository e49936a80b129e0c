import { setImmediate } from 'node:timers/promises'
import type { AuditRecord } from '@leastwise/contract'
import { type AuditTrail, readPage } from '../parts/audit-trail.ts'

/**
 * Returns the records whose JSON contains one of the texts, the oldest first. A full trail is long, so only these lines
 * are parsed, and the event loop gets a turn after each page.
 */
export async function findAuditRecords(
  { pages, lines }: AuditTrail,
  texts: readonly string[],
): Promise<readonly AuditRecord[]> {
  const records: AuditRecord[] = []
  for (const page of [...pages, null]) {
    for (const line of page === null ? lines : readPage(page))
      if (texts.some((text) => line.includes(text))) records.push(JSON.parse(line) as AuditRecord)
    await setImmediate()
  }
  return records
}
