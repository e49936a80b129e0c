// The database of replicas, and its client. It keeps the data in memory, and is reached over the simulated network.
import { connect, createServer } from 'node:net'
import { deserialize, serialize } from 'node:v8'
import { failureOf } from './outbox.mjs'
import { load } from './packages.mjs'

const { EtcdLogError, memoryEtcd } = await load('raftlog-etcd')
const PORT = 5432
// In an idle fleet, a late timer can make a poll outlast the timeout. So a replica sometimes loses its connection
// without a fault, and reports `ETCD_UNREACHABLE`.
const LONG_POLL_MS = 8000
const CALL_TIMEOUT_MS = 10_000
const KEY_VALUE_CALLS = ['range', 'txn', 'compact', 'grantLease', 'keepLease', 'revokeLease']

/** The ready-made store runs where the checkout and the version of Node have it. */
async function openStore() {
  const { memoryStore, sqliteStore } = await load('identity/node')
  if (sqliteStore === undefined) return memoryStore?.()
  const store = sqliteStore(':memory:')
  // The first call loads code, which takes real time.
  await store.read('ca', 0)
  return store
}

export async function database() {
  const etcd = memoryEtcd({ clock: { now: () => performance.now() } })
  const client = etcd.connect()
  setInterval(etcd.tick, 2000)
  const never = { signal: new AbortController().signal }
  const calls = {
    ...(await openStore()),
    ...Object.fromEntries(KEY_VALUE_CALLS.map((name) => [name, (...given) => client[name](...given, never)])),
    nextChange: async (range, revision) => {
      const signal = AbortSignal.timeout(LONG_POLL_MS)
      try {
        for await (const change of client.watch(range, revision, { signal }))
          if (change.events.length > 0) return change
      } catch (error) {
        if (!signal.aborted) throw error
      }
      return null
    },
  }
  // The simulated network keeps the borders of writes, so each chunk is one message.
  const answer = async (socket, [id, name, given]) => {
    const result = await calls[name](...given).then(
      (value) => ({ value }),
      (error) => ({ failure: failureOf(error) }),
    )
    if (socket.writable) socket.write(serialize([id, result]))
  }
  createServer((socket) =>
    socket.on('error', () => {}).on('data', (bytes) => answer(socket, deserialize(bytes))),
  ).listen(PORT)
  return {}
}

function openCalls(host) {
  const waiting = new Map()
  let socket = null
  let count = 0
  const open = () =>
    connect({ host, port: PORT })
      .on('error', () => {})
      .on('data', (bytes) => {
        const [id, result] = deserialize(bytes)
        waiting.get(id)?.(result)
      })
      .on('close', () => {
        socket = null
        for (const end of waiting.values()) end({ failure: { code: 'ETCD_UNREACHABLE', message: 'no answer' } })
      })
  return async (name, given, signal) => {
    signal?.throwIfAborted()
    socket ??= open()
    const [id, used] = [(count += 1), socket]
    const late = setTimeout(() => used.destroy(), CALL_TIMEOUT_MS)
    const abort = () => waiting.get(id)?.({})
    signal?.addEventListener('abort', abort)
    const { value, failure } = await new Promise((resolve) => {
      waiting.set(id, resolve)
      if (used.writable) used.write(serialize([id, name, given]))
    })
    waiting.delete(id)
    clearTimeout(late)
    signal?.removeEventListener('abort', abort)
    signal?.throwIfAborted()
    if (failure !== undefined) throw new EtcdLogError(failure.code, failure.message)
    return value
  }
}

/** Stands in for `postgresLog`. */
export const replicaLog = (host) => ({
  kind: 'replicas',
  clusterId: null,
  rollbackAnchor: null,
  acceptRollback: null,
  connect: () => {
    const call = openCalls(host)
    const methodOf = (name) => [name, (...given) => call(name, given.slice(0, -1), given.at(-1).signal)]
    return {
      ...Object.fromEntries(KEY_VALUE_CALLS.map(methodOf)),
      async *watch(range, revision, { signal }) {
        for (let from = revision; ;) {
          const change = await call('nextChange', [range, from], signal)
          if (change === null) continue
          from = change.events.at(-1).modRevision + 1n
          yield change
        }
      },
      close: async () => {},
      [Symbol.asyncDispose]: async () => {},
    }
  },
})

/** A `Store` of the blocks. */
export function blockStore(host) {
  const call = openCalls(host)
  return Object.fromEntries(['read', 'append', 'trim'].map((name) => [name, (...given) => call(name, given)]))
}
