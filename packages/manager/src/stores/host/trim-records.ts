import { createSerialQueue } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/raftlog-etcd'
import { type KeyTable, sizeOfRow } from './key-table.ts'
import type { RecordFollower } from './record-follower.ts'
import { NO_UPLOAD, PART_BYTES, type Step } from './record-format.ts'
import type { RecordWriter } from './record-writer.ts'
import type { StoreCalls } from './store-calls.ts'

/** Returns the next steps towards a new base. They repeat the rows of older records, and then state the base. */
function planBase(table: KeyTable, base: number): readonly Step[] | null {
  if (table.base >= base) return null
  const steps: Step[] = []
  let bytes = 0
  for (const { firstIndex, lastIndex: _, ...row } of table.rows()) {
    if (firstIndex >= base) continue
    bytes += sizeOfRow(row)
    if (bytes > PART_BYTES && steps.length > 0) return steps
    steps.push({ kind: 'put', ...row, upload: NO_UPLOAD })
  }
  return [...steps, ...table.leases.values(), { kind: 'base', index: base }]
}

/** Returns a function that deletes the records with erased values, and keeps the store in proportion to the state. */
export function createTrimmer(
  calls: StoreCalls,
  copy: RecordFollower,
  writer: RecordWriter,
): (signal: AbortSignal) => Promise<void> {
  const inTurn = createSerialQueue()
  let isTrimProven = false
  const trim = async (signal: AbortSignal): Promise<void> => {
    const wanted = copy.table.wantedBase()
    while (copy.table.base < wanted) await writer.write((table) => planBase(table, wanted), signal)
    const { base } = copy.table
    if (copy.trimmedBefore >= base) return
    await calls.trim(base)
    // Only the first trim of a process is checked, because the check reads the whole state.
    isTrimProven ||= ((await calls.read(0, true))[0]?.index ?? base) >= base
    if (!isTrimProven)
      throw new EtcdLogError(
        'ETCD_ANSWER_INVALID',
        'store.trim has kept old records; let it delete all records before the index',
      )
    copy.trimmedBefore = Math.max(copy.trimmedBefore, base)
  }
  return async (signal) => await inTurn(async () => await trim(signal))
}
