import type { KeyValue } from '@leastwise/raftlog-etcd'

/** One version of a key, as the SQL functions return it. Numbers are strings. A null value marks a deletion. */
export type KeyVersionRow = readonly [
  key: string,
  base64: string | null,
  revision: string,
  created: string,
  version: string,
  lease: string,
]

export const toKeyValue = ([key, base64, revision, created, version, lease]: KeyVersionRow): KeyValue => ({
  key,
  value: new Uint8Array(Buffer.from(base64 ?? '', 'base64')),
  modRevision: BigInt(revision),
  createRevision: BigInt(created),
  version: BigInt(version),
  lease: BigInt(lease),
})
