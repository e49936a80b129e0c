// The ready-made store for MongoDB. Each name has a head document with its newest record, and one document for each
// earlier record. A write counts only when a failover can no longer undo it.

import type { StoredRecord } from '../store.ts'
import { reasonOf } from './database-errors.ts'
import type { MongoHandle } from './database-handles.ts'
import { type Findings, IS_REPLICA, withServerChecks } from './server-checks.ts'
import type { ReadyStore } from './store-options.ts'

// The table defines both kinds of documents. The first kind is the head.

// Specification: records in MongoDB
// - MongoDB, the newest record: `{ _id: NAME, first, index, record }` in the collection `block_records`. The records
//   before `first` are trimmed
// - MongoDB, an older record: `{ _id: NAME/INDEX, index, record }`, with 16 digits in `INDEX`

interface RecordDocument {
  readonly index: number
  /** The driver gives a `Binary`, or with the option `promoteBuffers` a `Buffer`. */
  readonly record: Uint8Array | { readonly buffer: Uint8Array }
}

interface Head extends RecordDocument {
  readonly first: number
}

interface Collection {
  readonly findOne: (filter: object, options?: object) => Promise<Head | null>
  readonly find: (filter: object, options: object) => { readonly toArray: () => Promise<readonly RecordDocument[]> }
  readonly insertOne: (document: object) => Promise<unknown>
  readonly replaceOne: (filter: object, document: object, options: object) => Promise<unknown>
  readonly updateOne: (filter: object, change: object, options?: object) => Promise<{ readonly matchedCount: number }>
  readonly deleteMany: (filter: object) => Promise<unknown>
}

interface Database extends MongoHandle {
  readonly command?: (
    command: object,
    options: object,
  ) => Promise<Partial<Record<'msg' | 'secondary' | 'setName', unknown>>>
  /** A connection of Mongoose has `getClient`. It has `db` after it has connected. */
  readonly getClient?: unknown
  readonly db?: Database
}

/** The settings of the collection. They apply to each call that names no others. */
const DURABLE = {
  readPreference: 'primary',
  readConcern: { level: 'majority' },
  writeConcern: { w: 'majority', journal: true },
}
/** With these settings, a write waits until one server has flushed its journal. */
const JOURNALED = { writeConcern: { w: 1, journal: true } }
/** The application's client may have other settings for the form of documents. */
const PLAIN_VALUES = { raw: false, promoteValues: true }
/** A new primary has each acknowledged write, but `majority` can hide it for a moment. */
const LOCAL = { readConcern: { level: 'local' } }
const IN_ORDER = { ...LOCAL, sort: { _id: 1 } }
/** This writes to the oplog, and waits for a majority. A single server refuses it. */
const LINEARIZABLE = { readConcern: { level: 'linearizable' }, maxTimeMS: 30_000 }
const DUPLICATE_KEY = '11000'
const UNAUTHORIZED = '13'

/** The index has leading zeros, so that the ids of one name sort in the order of their indexes. */
const idOf = (name: string, index: number): string => `${name}/${String(index).padStart(16, '0')}`

const between = (name: string, from: number, end: number): object => ({
  _id: { $gte: idOf(name, from), $lt: idOf(name, end) },
})

const toStoredRecord = ({ index, record }: RecordDocument): StoredRecord => ({
  index,
  record: ArrayBuffer.isView(record) ? record : record.buffer,
})

/** Resolves with false if another write has taken the id. */
const unlessDuplicate = async (write: Promise<unknown>): Promise<boolean> =>
  await write.then(
    () => true,
    (error: unknown) => {
      if (reasonOf(error).code === DUPLICATE_KEY) return false
      throw error
    },
  )

/** Ignores the refusal that a user with only the role `read` gets for a flush, which is a write. */
function unlessUnauthorized(error: unknown): void {
  if (reasonOf(error).code !== UNAUTHORIZED) throw error
}

/**
 * Returns a head that no failover can undo. It is at least as new as `newest`, unless a failover undoes that one. It
 * reads at the collection's level, `majority`. Only if that result lags does it repeat the read as `linearizable`.
 */
async function findCommitted(documents: Collection, filter: object, newest: Head): Promise<Head | null> {
  const head = await documents.findOne(filter)
  return head !== null && head.index >= newest.index ? head : await documents.findOne(filter, LINEARIZABLE)
}

/**
 * An append copies the newest record from the head into a document of its own. It then replaces that record in the head,
 * if the head is unchanged. So one atomic update decides, and a late append cannot take a trimmed index.
 */
function storeIn(documents: Collection, findHead: (name: string, from: number) => Promise<Head | null>): ReadyStore {
  return {
    read: async (name, from) => {
      let previousStart = -1
      for (;;) {
        const head = await findHead(name, from)
        if (head === null) return []
        const start = Math.max(from, head.first)
        const end = head.index
        const older = start < end ? await documents.find(between(name, start, end), IN_ORDER).toArray() : []
        // If a record is missing, a `trim` may have come between the two queries, so the read is repeated. If the start
        // has not moved since the last attempt, no `trim` explains the gap, and the caller gets what there is.
        const isComplete = older.length >= end - start
        if (isComplete || start === previousStart) return [...older, head].map(toStoredRecord)
        previousStart = start
      }
    },
    append: async (name, index, { buffer, byteOffset, length }) => {
      const record = Buffer.from(buffer, byteOffset, length)
      if (index === 0) return await unlessDuplicate(documents.insertOne({ _id: name, first: 0, index, record }))
      const expectedHead = { _id: name, index: index - 1 }
      const head = await documents.findOne(expectedHead, LOCAL)
      if (head === null) return false
      // A dump of a running database can have a copy that is newer than its head. So a copy is replaced.
      const copy = { index: expectedHead.index, record: head.record }
      await unlessDuplicate(documents.replaceOne({ _id: idOf(name, expectedHead.index) }, copy, { upsert: true }))
      const { matchedCount } = await documents.updateOne(expectedHead, { $set: { index, record } })
      if (matchedCount === 1) return true
      // Another append has won. The copy above may have brought back a record that was trimmed meanwhile, so all
      // trimmed records are deleted again.
      const newHead = await documents.findOne({ _id: name })
      await documents.deleteMany(between(name, 0, newHead?.first ?? 0))
      return false
    },
    trim: async (name, before) => {
      await documents.updateOne({ _id: name }, { $max: { first: before } })
      await documents.deleteMany(between(name, 0, before))
    },
  }
}

/** Opens the collection. It adds to {@link storeIn} the steps that make a result last through a crash or a failover. */
function openInDatabase(db: Database, collectionName: string): ReadyStore {
  const documents = db.collection(collectionName as never, { ...DURABLE, ...PLAIN_VALUES } as never) as Collection
  /** Whether the server is a replica set, or the router of shards. `inspect` sets it. */
  let isReplicated = false
  const inspect = async (): Promise<Findings> => {
    const { setName, msg, secondary } = (await db.command?.({ hello: 1 }, { readPreference: 'primary' })) ?? {}
    isReplicated = setName !== undefined || msg === 'isdbgrid'
    // `unsafe` lists the server's settings that can lose a write. `hiding` says why a read can lack records.
    return { unsafe: [], volatile: undefined, hiding: secondary === true ? IS_REPLICA : undefined }
  }
  // Makes all earlier writes durable. A single server of MongoDB 8 acknowledges `w: 'majority'` before it has flushed
  // its journal. An update with `JOURNALED` makes it flush, even this one, which changes nothing. That is harmless on a
  // replica set, so it may also run before `inspect` has answered.
  const flush = async (_id: string): Promise<void> => {
    if (!isReplicated) await documents.updateOne({ _id }, { $max: { first: 0 } }, JOURNALED)
  }
  /** For each name that was read or written, the index of the last head that needs no further check. */
  const confirmed = new Map<string, number>()
  /**
   * Returns the head of a name, or null if it has no record from the index `from` on.
   *
   * 1. A read at the level `local` shows whether the head has changed. A head that is in `confirmed` needs no more.
   * 2. A failover may still undo a changed head. So `findCommitted` reads it again at a stricter level.
   * 3. A crash of a single server may undo it too. So the server is made to flush.
   */
  const findDurableHead = async (_id: string, from: number): Promise<Head | null> => {
    const filter = { _id, index: { $gte: from } }
    const confirmedIndex = confirmed.get(_id)
    const isFirstRead = confirmedIndex === undefined
    const newest = await documents.findOne(filter, LOCAL)
    // -1 means that the name was read, and has no record yet.
    if (newest === null && from === 0) confirmed.set(_id, -1)
    if (newest === null || newest.index === confirmedIndex) return newest
    const head = await findCommitted(documents, filter, newest)
    // A single server shows a write before it is flushed, so the reader flushes it.
    // The first read skips that. A flush is a write, and a block must be able to open while a backup blocks writes.
    if (!isFirstRead) await flush(_id).catch(unlessUnauthorized)
    if (head !== null) confirmed.set(_id, head.index)
    return head
  }
  const store = storeIn(documents, findDurableHead)
  return withServerChecks('mongoStore', inspect, {
    read: store.read,
    append: async (name, index, record) => {
      if (!(await store.append(name, index, record))) return false
      await flush(name)
      confirmed.set(name, index)
      return true
    },
    trim: async (name, before) => {
      await store.trim(name, before)
      await flush(name)
    },
  })
}

export function openMongoStore(handle: MongoHandle, prefix: string): ReadyStore {
  const given = handle as Database
  const collectionName = `${prefix}block_records`
  if (given.getClient === undefined) return openInDatabase(given, collectionName)
  // A collection of Mongoose drops the settings for reads and writes. Its `db` is a new one after each `openUri`.
  let opened: { readonly db: Database; readonly store: ReadyStore } | null = null
  const open = async (): Promise<ReadyStore> => {
    // This query only waits for the connection: Mongoose holds it back until it has connected, or fails it.
    if (given.db === undefined)
      await (given.collection(collectionName as never, {} as never) as Collection).findOne({ _id: '' })
    const db = given.db ?? given
    if (opened?.db !== db) opened = { db, store: openInDatabase(db, collectionName) }
    return opened.store
  }
  return {
    read: async (...all) => await (await open()).read(...all),
    append: async (...all) => await (await open()).append(...all),
    trim: async (...all) => await (await open()).trim(...all),
  }
}
