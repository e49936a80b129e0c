import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { EtcdClient, KeyRange, TxnRequest } from '@leastwise/external/etcd/etcd.ts'
import type { Clock } from '@leastwise/raftlog/ports.ts'
import { type KeyHistory, keyHistory } from './key-history.ts'

/** The size limit of a request to etcd, with etcd's default settings. */
export const MAX_REQUEST_BYTES: number = 1536 * 1024
const MIN_LEASE_SECONDS = 2

/** The keys, leases and quota of an etcd in memory. Each call takes effect at once. */
export interface MemoryStore {
  readonly history: Pick<KeyHistory, 'changes' | 'compacted' | 'revision'>
  /** Ends the leases that have expired by the clock. */
  readonly tick: () => void
  readonly range: KeyHistory['range']
  readonly txn: (request: TxnRequest) => Awaited<ReturnType<EtcdClient['txn']>>
  readonly compact: (revision: bigint) => void
  readonly grantLease: (ttlMs: number) => Awaited<ReturnType<EtcdClient['grantLease']>>
  /** Returns the new lifetime in milliseconds, or 0 if the lease has ended. */
  readonly keepLease: (id: bigint) => number
  readonly revokeLease: (id: bigint) => void
}

interface Lease {
  readonly seconds: number
  readonly keys: Set<string>
  until: number
}

const refused = (what: string): EtcdLogError =>
  new EtcdLogError('ETCD_REFUSED', `the store refused the request: ${what}`)
const full = (): EtcdLogError => new EtcdLogError('ETCD_FULL', 'the quota of the store is used up; compact it')
export const compacted = (): EtcdLogError =>
  new EtcdLogError('ETCD_COMPACTED', 'the store no longer has this revision; read the newest one')

export const within = ({ key, end }: KeyRange, at: string): boolean =>
  end === undefined ? at === key : at >= key && at < end

function checkTxn({ success, failure = [] }: TxnRequest): void {
  let bytes = 0
  for (const branch of [success, failure]) {
    const written = new Set<string>()
    const cleared: KeyRange[] = []
    for (const operation of branch) {
      if (operation.kind === 'range') continue
      bytes += operation.key.length
      if (operation.kind === 'delete') cleared.push(operation)
      else if (written.has(operation.key)) throw refused('a key is written twice in one transaction')
      else {
        written.add(operation.key)
        bytes += operation.value.length
      }
    }
    if (cleared.some((range) => [...written].some((key) => within(range, key)))) {
      throw refused('a key is written and deleted in one transaction')
    }
  }
  if (bytes > MAX_REQUEST_BYTES) throw refused('it is too large')
}

function isMet({ key, target, is, value }: TxnRequest['compare'][number], history: KeyHistory): boolean {
  const actual = history.latest(key)?.[target] ?? 0n
  return is === '=' ? actual === value : is === '!=' ? actual !== value : is === '<' ? actual < value : actual > value
}

/** Creates an empty store. It calls `changed` after each transaction, compaction and end of a lease. */
export function memoryStore(clock: Pick<Clock, 'now'>, quotaBytes: number, changed: () => void): MemoryStore {
  const history = keyHistory()
  const leases = new Map<bigint, Lease>()
  let nextLease = 1n
  let sizeBytes = 0

  const end = (id: bigint): void => {
    const lease = leases.get(id)
    if (lease === undefined) return
    leases.delete(id)
    history.write((step) => {
      for (const key of lease.keys) step.remove({ key })
    })
    changed()
  }
  const tick = (): void => {
    for (const [id, lease] of [...leases]) if (clock.now() >= lease.until) end(id)
  }

  const txn = (request: TxnRequest): Awaited<ReturnType<EtcdClient['txn']>> => {
    checkTxn(request)
    const holds = request.compare.every((one) => isMet(one, history))
    const branch = holds ? request.success : (request.failure ?? [])
    const cost = branch.reduce((sum, each) => sum + (each.kind === 'put' ? each.value.length : 0), 0)
    if (cost > 0 && sizeBytes + cost > quotaBytes) throw full()
    for (const each of branch) {
      if (each.kind === 'put' && each.lease !== undefined && !leases.has(each.lease)) throw refused('lease not found')
      if (each.kind === 'range') checkRevision(each.range.revision)
    }
    const ranges: Awaited<ReturnType<EtcdClient['range']>>[] = []
    history.write((step) => {
      for (const each of branch) {
        if (each.kind === 'range') ranges.push(history.range(each.range))
        else if (each.kind === 'delete')
          for (const gone of step.remove(each)) leases.get(gone.lease)?.keys.delete(gone.key)
        else {
          const before = step.put(each.key, each.value, each.lease ?? 0n)
          if (before !== 0n) leases.get(before)?.keys.delete(each.key)
          leases.get(each.lease ?? 0n)?.keys.add(each.key)
          sizeBytes += each.value.length
        }
      }
    })
    changed()
    return { revision: history.revision(), succeeded: holds, ranges }
  }
  const checkRevision = (revision: bigint | undefined): void => {
    if (revision === undefined) return
    if (revision < history.compacted()) throw compacted()
    if (revision > history.revision()) throw refused('the revision lies in the future')
  }

  return {
    history,
    tick,
    range: (request) => {
      checkRevision(request.revision)
      return history.range(request)
    },
    txn,
    compact: (revision) => {
      if (revision > history.revision()) throw refused('the revision lies in the future')
      sizeBytes -= history.compact(revision)
      changed()
    },
    grantLease: (ttlMs) => {
      if (sizeBytes > quotaBytes) throw full()
      const seconds = Math.max(Math.ceil(ttlMs / 1000), MIN_LEASE_SECONDS)
      const lease = nextLease
      nextLease += 1n
      leases.set(lease, { seconds, keys: new Set(), until: clock.now() + seconds * 1000 })
      return { lease, ttlMs: seconds * 1000 }
    },
    keepLease: (id) => {
      const lease = leases.get(id)
      if (lease === undefined) return 0
      lease.until = clock.now() + lease.seconds * 1000
      return lease.seconds * 1000
    },
    revokeLease: end,
  }
}
