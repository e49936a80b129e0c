import { copyArgument } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { createDek } from '@leastwise/raftlog/format/data-key.ts'
import type { HeadRecord } from './head/head-record.ts'
import { placesOf } from './head/places.ts'
import { checkRemembered } from './head/remembered-head.ts'
import { checkMember, checkPin, dataKey, encodeRoster, type Roster } from './keys/roster.ts'
import { NO_TAG } from './keys/sealed-value.ts'
import { missing, storeNameOf } from './log-refusals.ts'
import { type LogParts, type LogView, logView } from './log-view.ts'
import type { SharedLog, SharedLogParts } from './shared-log.ts'
import { sharedLog } from './shared-log-handle.ts'

const DEFAULT_PREFIX = '/leastwise'
// Limit: silence of etcd during an append. Allowed: `DEFAULT_PATIENCE_MS`, or `patienceMs`.
// Beyond it: `APPEND_UNKNOWN`.
const DEFAULT_PATIENCE_MS = 20_000

function partsOf(given: SharedLogParts): LogParts {
  const { prefix = DEFAULT_PREFIX, history = 'forget', patienceMs = DEFAULT_PATIENCE_MS, clusterId, logId } = given
  checkMember({ id: given.member.id, publicKey: given.member.key.publicKey })
  const member = { id: given.member.id, key: given.member.key }
  return { ...given, member, places: placesOf(prefix, clusterId, logId), history, patienceMs }
}

/** Wipes the keys of a log that does not open. */
async function openOrForget(view: LogView, open: () => Promise<void>): Promise<SharedLog> {
  try {
    await open()
    return sharedLog(view)
  } catch (error) {
    view.forget()
    throw error
  }
}

const EMPTY: Omit<HeadRecord, 'change'> = {
  last: { frames: 0n, index: 0n, term: 0n, tag: NO_TAG },
  base: { frames: 0n, index: 0n, term: 0n, tag: NO_TAG },
  snapshot: null,
}

/**
 * Creates a shared log with a new data key. `member` becomes its first member.
 *
 * @throws RaftLogError `LOG_EXISTS` if the store already has this log.
 * @throws {@link EtcdLogError} `ETCD_UNREACHABLE`, `ETCD_REFUSED` or `ETCD_FULL`; `APPEND_UNKNOWN` if the log may have
 * been created.
 */
export async function createSharedLog(
  parts: SharedLogParts,
  options: { readonly signal: AbortSignal },
): Promise<SharedLog> {
  const copied = partsOf(parts)
  const { places, suite, random, etcd, member } = copied
  const key = dataKey(createDek(random), suite)
  const members = [{ id: member.id, publicKey: new Uint8Array(member.key.publicKey) }]
  const roster: Roster = { generation: 1, key, members, previous: null, vouches: [] }
  const view = logView(copied)
  const { put, head } = view.sealHead({ ...EMPTY, change: 1n }, key)
  const absent = [places.head, places.roster].map((at) => ({ key: at, target: 'version', is: '=', value: 0n }) as const)
  const value = encodeRoster(copied, roster, random)
  return await openOrForget(view, async () => {
    try {
      const request = { compare: absent, success: [put, { kind: 'put', key: places.roster, value } as const] }
      const { succeeded, revision } = await etcd.txn(request, options)
      if (!succeeded) throw new RaftLogError('LOG_EXISTS', 'there is a log of this cluster and id already; open it')
      view.wrote({ ...head, modRevision: revision, seenAt: revision }, roster)
    } catch (error) {
      const isUnsure =
        error instanceof EtcdLogError && (error.code === 'ETCD_UNREACHABLE' || error.code === 'ETCD_FULL')
      if (!isUnsure) throw error
      // The answer may have been lost. The log is ours if it uses the key that only we have.
      const isOurs = (await view.load(options.signal)) && view.roster().key.id === key.id
      if (!isOurs && error.code === 'ETCD_FULL') throw error
      if (!isOurs) {
        throw new EtcdLogError(
          'APPEND_UNKNOWN',
          `${storeNameOf(etcd)} did not say whether the log was made; open it, or create it again`,
          { cause: error },
        )
      }
    }
  })
}

/**
 * Opens an existing shared log as one of its members.
 *
 * @throws RaftLogError `LOG_MISSING` if the store has no such log.
 * @throws {@link EtcdLogError} `MEMBER_UNKNOWN` or `MEMBER_KEY_WRONG` if `member` has no access.
 * @throws {@link EtcdLogError} `ROSTER_NOT_AUTHENTIC` if the data key is not a successor of the key in `pin`.
 * @throws {@link EtcdLogError} `LOG_ROLLED_BACK` if the log is older than `pin` or `remembered`.
 * @throws {@link EtcdLogError} `LOG_UNCONFIRMED` if `remembered` is given, and the data key is newer than `pin`.
 */
export async function openSharedLog(
  parts: SharedLogParts,
  options: { readonly signal: AbortSignal },
): Promise<SharedLog> {
  const view = logView(partsOf(parts))
  const [pin, remembered] = [copyArgument(parts.pin), copyArgument(parts.remembered)]
  const [{ suite }, { signal }] = [parts, options]
  return await openOrForget(view, async () => {
    if (!(await view.load(signal))) throw missing()
    if (pin !== undefined) checkPin(view.roster(), pin, suite)
    if (remembered !== undefined && pin !== undefined && view.roster().generation > pin.generation)
      throw new EtcdLogError(
        'LOG_UNCONFIRMED',
        'data key was changed since this manager last looked, which a removed one could have done, too; open the log with the pin of a manager that you trust',
      )
    if (remembered !== undefined) await checkRemembered(view, remembered, signal)
  })
}
