import { setImmediate } from 'node:timers/promises'
import { type AuditRange, type AuditRecord, ClusterError, readAudit, signAudit } from '@leastwise/contract'
import { generateSignedHistory } from '../keys/signed-history.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { listAuditRecords, listNumberedAuditRecords, newestAuditNumberOf } from '../state/parts/audit-trail.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'

/** A search that finds nothing would otherwise hold the event loop for the whole trail. */
const RECORDS_PER_EVENT_LOOP_TURN = 2000

/** The details of a target that name other items. */
const NAMING_DETAILS = ['id', 'name', 'node', 'rule', 'secrets', 'service', 'token']

function matchesFilter(
  { at, by: actor, targets }: AuditRecord,
  { by, target, since = 0, until = Infinity }: AuditRange,
): boolean {
  const { kind, id, name, actor: person, run } = actor as Readonly<Record<string, string>>
  const wanted = target?.toLowerCase()
  const isWanted = (detail: string, value = ''): boolean =>
    (detail === 'secrets' ? value.split(',') : [value]).some((one) => one.toLowerCase() === wanted)
  return (
    at >= since &&
    at < until &&
    (by === undefined || [name ?? kind, id, person, run].includes(by)) &&
    (wanted === undefined ||
      targets.some((one) => NAMING_DETAILS.some((detail) => detail in one && isWanted(detail, String(one[detail])))))
  )
}

async function* select(
  records: Iterable<AuditRecord>,
  isChosen: (record: AuditRecord) => boolean,
  last: number,
  signal: AbortSignal,
): AsyncGenerator<AuditRecord, void, void> {
  let [chosen, count]: [AuditRecord[], number] = [[], 0]
  for (const record of records) {
    count += 1
    if (count % RECORDS_PER_EVENT_LOOP_TURN === 0) await setImmediate()
    signal.throwIfAborted()
    if (!isChosen(record)) continue
    if (last === Infinity) yield record
    else if (chosen.push(record) > 2 * last) chosen = chosen.slice(chosen.length - last)
  }
  yield* chosen.slice(Math.max(0, chosen.length - last))
}

export const createAuditHandlers = ({ store, keys, now }: OperationContext): readonly OperationHandler[] => [
  defineHandler(readAudit, ({ after = 0, last = Infinity, follow = false, ...filter }) => {
    const [newest, newestPosition] = [newestAuditNumberOf(store.state().audit), store.state().audit.next - 1]
    // A collector would otherwise skip the records that get these numbers again.
    if (after > newest)
      throw new ClusterError(
        'NOT_FOUND',
        `the audit trail ends with record ${newest}; if the manager has gone back to an older state, read the trail again from its start`,
      )
    const { sees, zone } = store.caller
    const isFiltered = sees !== undefined || Object.values(filter).some((value) => (value as unknown) !== undefined)
    const isChosen = (record: AuditRecord): boolean =>
      (sees === undefined || record.zone === zone) && matchesFilter(record, filter)
    return async function* (signal) {
      let [position, kept] = isFiltered ? [0, last] : [Math.max(0, newestPosition - last), Infinity]
      for await (const { audit } of store.watch({ signal })) {
        yield* select(listNumberedAuditRecords(audit, { number: after, position }), isChosen, kept, signal)
        if (!follow) return
        position = audit.next - 1
        kept = Infinity
      }
      signal.throwIfAborted()
    }
  }),
  defineHandler(signAudit, () => {
    const { audit } = store.state()
    const { clusterId } = requireFoundedAuthority(store.state())
    return () =>
      generateSignedHistory('audit', audit, listAuditRecords(audit), {
        clusterId,
        identity: keys.identity(),
        now: now(),
      })
  }),
]
