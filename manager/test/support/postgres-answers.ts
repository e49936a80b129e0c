import { createPostgresClient } from '../../packages/manager/src/stores/postgres/sql/postgres-client.ts'
import type { KeyValueStore } from '../../packages/raftlog-etcd/src/index.ts'

/** The answer to both questions with which a client checks its tables. */
const READY = JSON.stringify({
  tables: ['counter', 'keys', 'leases'].map((name) => `leastwise_${name}`),
  functions: 'changes compact lease live lock range row txn'.split(' ').map((name) => `leastwise_v1_${name}`),
  secured: [],
  hasRows: true,
  isBehind: false,
})

/** A client whose pool answers the first call with this text. The client then closes, so that a watch ends. */
export function clientWithAnswer(text: string): KeyValueStore {
  const answers = [READY, READY, text]
  const query = async (): Promise<{ rows: unknown[] }> => {
    if (answers.length === 1) setImmediate(() => void client.close())
    return { rows: [{ answer: answers.shift() }] }
  }
  const client = createPostgresClient({ query }, { location: { schema: 'public' } })
  return client
}

const options = { signal: new AbortController().signal }
const read = { kind: 'range', range: { key: '/a', limit: 1 } } as const

/** One call for each form of answer. */
export const CALLS = {
  range: async (client) => await client.range(read.range, options),
  ranges: async (client) => await client.txn({ compare: [], success: [read] }, options),
  txn: async (client) => await client.txn({ compare: [], success: [{ kind: 'delete', key: '/a' }, read] }, options),
  watch: async (client) => await client.watch(read.range, 2n, options)[Symbol.asyncIterator]().next(),
  lease: async (client) => await client.keepLease(1n, options),
} satisfies Record<string, (client: KeyValueStore) => Promise<unknown>>
