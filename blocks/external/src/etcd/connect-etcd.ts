import { joinSignals, whenAborted } from '@leastwise/base'
import { type EtcdClientOptions, readClientOptions } from './client-options.ts'
import { CALL_TIMEOUT_MS, openEndpoints } from './endpoints.ts'
import { EtcdLogError } from './errors.ts'
import type { CallOptions, EtcdClient, KeyRange, TxnAnswer, WatchAnswer } from './etcd.ts'
import { isLeaseGone, wasNeverSent } from './etcd-status.ts'
import { decodeRange, decodeTxn, decodeWatch, encodeRange, encodeTxn, encodeWatch } from './etcd-wire.ts'
import { failover, type MemberCall, NEEDS_LEADER, silentMember } from './failover.ts'

// gRPC says the time of a call in eight digits.
const LONGEST_CALL_MS = 99_999_999

/** A stream that says one thing, and ends when it is told to. */
async function* saying<T>(message: T, until: AbortSignal): AsyncGenerator<T, void, void> {
  yield message
  await whenAborted(until)
}

/** Returns the call that renews a lease. It resolves with the new lifetime in milliseconds. */
const renewalOf =
  (lease: bigint): MemberCall<number> =>
  async (at, how) => {
    const ending = new AbortController()
    using joined = joinSignals(how.signal, ending.signal)
    const ends = joined.signal
    try {
      const answers = at.lease.leaseKeepAlive(saying({ ID: lease }, ends), {
        signal: ends,
        timeoutMs: how.timeoutMs,
        headers: NEEDS_LEADER,
      })
      for await (const { TTL } of answers) return Number(TTL) * 1000
      throw new EtcdLogError('ETCD_UNREACHABLE', 'etcd did not renew the lease; try again')
    } finally {
      ending.abort()
    }
  }

/** The client behind `etcdClient`, which loads this file on demand. */
export function connectEtcd(given: EtcdClientOptions): EtcdClient {
  const options = readClientOptions(given)
  const timeoutMs = Math.min(options.callTimeoutMs ?? CALL_TIMEOUT_MS, LONGEST_CALL_MS)
  const endpoints = openEndpoints({ ...options, callTimeoutMs: timeoutMs })
  const { anywhere, member, close } = failover(endpoints, timeoutMs)

  async function* watch(
    range: KeyRange,
    revision: bigint,
    { signal }: CallOptions,
  ): AsyncGenerator<WatchAnswer, void, void> {
    signal.throwIfAborted()
    const ending = new AbortController()
    const asked = member()
    using joined = joinSignals(signal, ...asked.ends, ending.signal)
    const ends = joined.signal
    // A member says at once that it watches; from then on pings tell whether it is there.
    const beginning = setTimeout(() => {
      ending.abort(silentMember())
    }, timeoutMs)
    try {
      const stream = asked.endpoint().watch.watch(saying(encodeWatch(range, revision), ends), {
        signal: ends,
        headers: NEEDS_LEADER,
      })
      for await (const message of stream) {
        clearTimeout(beginning)
        const answer = decodeWatch(message, revision)
        if (answer !== null) yield answer
      }
      throw new EtcdLogError('ETCD_UNREACHABLE', 'etcd ended the watch; begin another one')
    } catch (error) {
      const coded = asked.failure(error, signal)
      // Others may be trusted: the call that comes before the next watch asks all of them.
      throw coded.code === 'ETCD_UNTRUSTED' && endpoints.length > 1 ? silentMember(coded) : coded
    } finally {
      clearTimeout(beginning)
      ending.abort()
    }
  }

  return {
    storeName: 'etcd',
    range: async (request, call) =>
      decodeRange(await anywhere(call, async (at, how) => await at.kv.range(encodeRange(request), how))),
    txn: async (request, call) => {
      const reads = [...request.success, ...(request.failure ?? [])].every(({ kind }) => kind === 'range')
      const send: MemberCall<TxnAnswer> = async (at, how) => decodeTxn(await at.kv.txn(encodeTxn(request), how))
      return await anywhere(call, send, reads ? () => true : wasNeverSent)
    },
    compact: async (revision, call) => {
      try {
        await anywhere(call, async (at, how) => await at.kv.compact({ revision }, how))
      } catch (error) {
        // Another client has already compacted further, so the work is done.
        if (!(error instanceof EtcdLogError && error.code === 'ETCD_COMPACTED')) throw error
      }
    },
    watch,
    grantLease: async (ttlMs, call) => {
      const answer = await anywhere(
        call,
        async (at, how) => await at.lease.leaseGrant({ TTL: BigInt(Math.ceil(ttlMs / 1000)) }, how),
      )
      return { lease: answer.ID, ttlMs: Number(answer.TTL) * 1000 }
    },
    keepLease: async (lease, call) => await anywhere(call, renewalOf(lease)),
    revokeLease: async (lease, call) => {
      await anywhere(call, async (at, how) => {
        try {
          await at.lease.leaseRevoke({ ID: lease }, how)
        } catch (error) {
          if (!isLeaseGone(error)) throw error
        }
      })
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
