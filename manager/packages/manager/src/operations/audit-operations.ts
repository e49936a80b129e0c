import { setImmediate } from 'node:timers/promises'
import {
  type Actor,
  type AuditRange,
  type AuditRecord,
  type AuditTarget,
  ClusterError,
  nextChainHash,
  readAudit,
  signAudit,
} from '@leastwise/contract'
import { generateSignedHistory } from '../keys/signed-history.ts'
import { MIN_NODE_ID_PREFIX_CHARS } from '../nodes/find-node.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import {
  type AuditTrail,
  listAuditRecords,
  listNumberedAuditRecords,
  newestAuditNumberOf,
} from '../state/parts/audit-trail.ts'
import type { Caller } from './calls/caller-check.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'
import { foldName } from './rights/fold-name.ts'

/** A search that finds nothing would otherwise hold the event loop for the whole trail. */
const RECORDS_PER_EVENT_LOOP_TURN = 2000

/** The details of a target that have the id of an item, and those that have names. */
const ID_DETAILS = ['id', 'node', 'token']
const NAME_DETAILS = ['name', 'rule', 'service']

/** Returns a function that says whether a record fits the filter. */
function createRecordFilter({ by, target, since = 0, until = Infinity }: AuditRange): (record: AuditRecord) => boolean {
  const [person, item] = [by, target].map((given) => (given === undefined ? undefined : foldName(given)))
  const isName = (value: unknown, wanted: string): boolean => typeof value === 'string' && foldName(value) === wanted
  const isId = (value: unknown, wanted: string): boolean =>
    typeof value === 'string' &&
    (wanted.length < MIN_NODE_ID_PREFIX_CHARS ? isName(value, wanted) : foldName(value).startsWith(wanted))
  const isActor = (actor: Actor, wanted: string): boolean => {
    const { kind, id, name = kind, actor: starter, run } = actor as Readonly<Record<string, string>>
    return isId(id, wanted) || [name, starter, run].some((one) => isName(one, wanted))
  }
  const isTarget = (details: AuditTarget, wanted: string): boolean =>
    ID_DETAILS.some((detail) => isId(details[detail], wanted)) ||
    NAME_DETAILS.some((detail) => isName(details[detail], wanted)) ||
    (typeof details['secrets'] === 'string' && details['secrets'].split(',').some((one) => isName(one, wanted)))
  return ({ at, by: actor, targets }) =>
    at >= since &&
    at < until &&
    (person === undefined || isActor(actor, person)) &&
    (item === undefined || targets.some((one) => isTarget(one, item)))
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

/**
 * A mask would break the hash chain. So the export for a zone's operator begins after the last record that is masked for
 * it. An auditor without a zone gets all records, because any zone could otherwise shorten its export.
 */
async function findExportStart(
  trail: AuditTrail,
  { show, zone }: Caller,
  signal: AbortSignal,
): Promise<Pick<AuditTrail, 'before' | 'first'>> {
  let start = { first: trail.first, before: trail.before }
  if (zone === undefined) return start
  let hash = trail.before
  for await (const record of select(listAuditRecords(trail), () => true, Infinity, signal)) {
    hash = nextChainHash(hash, JSON.stringify(record))
    if (show?.(readAudit, record) !== record) start = { first: record.number + 1, before: hash }
  }
  return start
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
    const matchesFilter = createRecordFilter(filter)
    const isChosen = (record: AuditRecord): boolean =>
      (sees === undefined || record.zone === zone) && matchesFilter(record)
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
    const { caller } = store
    return async function* (signal) {
      const start = await findExportStart(audit, caller, signal)
      yield* generateSignedHistory('audit', { ...audit, ...start }, listAuditRecords(audit, start.first - 1), {
        clusterId,
        identity: keys.identity(),
        now: now(),
      })
    }
  }),
]
