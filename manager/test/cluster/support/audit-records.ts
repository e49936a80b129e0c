import type { AuditRecord, Manager } from 'leastwise'

/** Reads an audit trail to its end. */
export async function readRecords(
  manager: Pick<Manager, 'audit'>,
  range: Parameters<Manager['audit']>[0] = {},
): Promise<AuditRecord[]> {
  const records: AuditRecord[] = []
  for await (const record of manager.audit(range)) records.push(record)
  return records
}

/** Describes a record as `BY OPERATION TARGET,TARGET`. */
export const summarize = ({ by, operation, targets }: AuditRecord): string =>
  `${'name' in by ? by.name : by.kind} ${operation} ${targets.map(({ kind, id = kind, name = id }) => name).join(',')}`
