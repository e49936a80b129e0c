// What a manager reads from PostgreSQL or etcd, beside the values of the log. No database runs.
import { deepStrictEqual, ok } from 'node:assert'
import { createCipheriv, hkdfSync } from 'node:crypto'
import { nodeCipherSuite as suite } from '../../../../packages/raftlog/src/node/cipher-suite.ts'
import { anyFormat, type Format, isSame, type Targets } from '../../../../test/fuzz/target.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { decryptLastSeenRecords } from '../../../packages/manager/src/nodes/last-seen-file.ts'
import { decodePlainData, encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import * as admission from '../../../packages/manager/src/stores/etcd/admission-statement.ts'
import { decodePresence, encodePresence } from '../../../packages/manager/src/stores/etcd/presence-statement.ts'
import { readUnlockKeyRow, rowKeyForUnlockKey } from '../../../packages/manager/src/stores/replicas/claim.ts'
import type { ReplicaKey } from '../../../packages/manager/src/stores/replicas/replica-key.ts'
import { type LocalReplica, readOtherReplicas } from '../../../packages/manager/src/stores/replicas/replica-presence.ts'
import * as marker from '../../../packages/manager/src/stores/replicas/rollback-marker.ts'
import { encryptRow } from '../../../packages/manager/src/stores/replicas/rows.ts'
import type { KeyValueStore } from '../../../packages/raftlog-etcd/src/index.ts'
import { createMemberKey } from '../../../packages/raftlog-etcd/src/keys/member-key.ts'
import { dataKey, encodeRoster, openRoster } from '../../../packages/raftlog-etcd/src/keys/roster.ts'
import { CALLS, clientWithAnswer } from '../../support/postgres-answers.ts'

const { signal } = new AbortController()
const [SECRET, SALT] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]

const ROW = ['/a', 'b25l', '3', '2', '1', '0']
const RANGE = { revision: '3', rows: [ROW, ROW] }
const ANSWERS: Readonly<Record<keyof typeof CALLS, unknown>> = {
  range: RANGE,
  ranges: [RANGE],
  txn: { revision: '3', succeeded: true, ranges: [RANGE] },
  watch: { revision: '3', compacted: '0', watches: [[ROW, ['/a', null, '3', '0', '0', '0']]] },
  lease: 2,
}
const FIELD_TYPES: Readonly<Record<string, string>> = { key: 'string', succeeded: 'boolean', revision: 'bigint' }

function checkTypes(value: unknown): void {
  ok(!Number.isNaN(value), 'a result is not a number')
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return
  for (const [name, member] of Object.entries(value)) {
    ok(typeof member === (FIELD_TYPES[name] ?? typeof member), `the field ${name} has another type`)
    checkTypes(member)
  }
}

/** The owner of the database can replace its functions, so an answer can be any text. */
const SQL_ANSWERS = Object.entries(CALLS).map(
  ([name, call]): Format => ({
    seeds: [JSON.stringify(ANSWERS[name as keyof typeof CALLS])],
    run: async (input) => {
      await using client = clientWithAnswer(input.toString())
      checkTypes(await call(client))
      return true
    },
  }),
)

/** The manager's own encryption draws a salt, and seeds must be the same in each run. */
function seal(info: string, associated: Uint8Array, data: unknown): { tag: Buffer; body: Buffer } {
  const cipher = createCipheriv(
    'aes-256-gcm',
    Buffer.from(hkdfSync('sha256', SECRET, SALT, info, 32)),
    Buffer.alloc(12),
  )
  const body = Buffer.concat([cipher.setAAD(associated).update(encodePlainData(data)), cipher.final()])
  return { body, tag: cipher.getAuthTag() }
}

function unlockKeyRow(): Format {
  const key = rowKeyForUnlockKey('k')
  const content = { clusterId: 'c', nodeId: 'n', generation: 1, mark: 'ab' }
  const { tag, body } = seal(`leastwise replica row v1 ${key}`, SALT, content)
  const row = Buffer.concat([SALT, tag, body])
  return {
    seeds: [row, '12'],
    run: (input) => {
      const claim = new Map([key, marker.ROLLBACK_MARKER_ROW_KEY].map((name) => [name, input]))
      ok(marker.readRollbackMarker(claim)! >= 1, 'a stop mark is overlooked')
      readUnlockKeyRow(claim, { id: 'k', rowSecret: SECRET } as unknown as ReplicaKey)
      ok(isSame(input, row), 'a changed row opens')
      return true
    },
  }
}

function lastSeenRow(): Format {
  const [label, seen] = ['leastwise sightings v1', [{ nodeId: 'n', host: 'h', heardAt: 1 }]]
  return {
    seeds: [encodePlainData([label, [{ salt: SALT, ...seal(label, Buffer.from(label), seen) }]])],
    run: (input) => {
      const read = decryptLastSeenRecords(input, SECRET)
      if (read.length > 0) deepStrictEqual(read, seen, 'changed times of contact open')
      return read.length > 0
    },
  }
}

function roster(): Format {
  const [random, context] = [seededRandom(1), { clusterId: 'c', logId: 'l', suite }]
  const members = ['a', 'b'].map((id) => ({ id, ...createMemberKey(random) }))
  const previous = { key: dataKey(SALT, suite), upTo: 3n }
  const content = { generation: 2, key: dataKey(SECRET, suite), members, previous, vouches: [SALT] }
  const value = encodeRoster(context, content, random)
  return {
    seeds: [value],
    run: (input) => {
      openRoster(context, input, { id: 'b', key: members[1]! })
      ok(isSame(input, value), 'a changed roster opens')
      return true
    },
  }
}

const PRESENCE = { nodes: ['n'], hosts: ['h'], version: '0.6.0', fleet: { waiting: [], removed: ['m'] } }

/** A malicious replica has the key of these rows, so the input is encrypted after its mutation. */
const REPLICA_PRESENCE: Format = {
  seeds: [JSON.stringify({ ...PRESENCE, keyId: 'k', reads: 2, left: [{ nodeId: 'm', heardAt: 1 }], abilities: {} })],
  run: async (input) => {
    const kvs = [{ key: 'k', value: encryptRow(SECRET, 'k', decodePlainData(input)) }]
    const client = { range: async () => ({ kvs }) } as unknown as KeyValueStore
    const replica = { client, keys: { identity: () => ({ privateKey: SECRET }) } } as unknown as LocalReplica
    return (await readOtherReplicas(replica, signal))[0] !== null
  },
}

/** A manager in etcd decodes these statements before it checks their signatures. */
const STATEMENTS: Format = {
  seeds: [
    admission.encodeSignedStatement({ statement: SALT, signature: SALT, chain: 'c' }),
    admission.encodeAdmissionRequest({ clusterId: 'c', nodeId: 'n', memberId: 'm', boxKey: SALT, at: 1 }),
    admission.encodeAdmissionAnswer({ clusterId: 'c', memberId: 'm', boxKey: SALT, generation: 1, mark: 'ab' }),
    encodePresence({ ...PRESENCE, clusterId: 'c', managerId: 'm', at: 1, holder: 'h' }),
  ],
  run: (input) =>
    [
      admission.decodeSignedStatement(input),
      admission.decodeAdmissionRequest(input),
      admission.decodeAdmissionAnswer(input),
      decodePresence(input),
    ].some((read) => read !== null),
}

export const rowTargets: Targets = {
  rows: () => ({
    files:
      /sql\/(postgres-client|rows|shared-poll)|postgres\/(rows|claim|replica-presence|rollback-marker)|etcd\/.*-statement|last-seen-file|fleet-reports|shared-abilities|keys\/roster\.ts/,
    inputs: 2500,
    ...anyFormat(...SQL_ANSWERS, unlockKeyRow(), lastSeenRow(), roster(), REPLICA_PRESENCE, STATEMENTS),
  }),
}
