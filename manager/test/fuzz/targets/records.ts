// The records of a journal, and those of a manager in a store of the host.
import { ok } from 'node:assert'
import { hash } from 'node:crypto'
import { createBlockWrapper } from '../../../../packages/base/src/node/block/aes-box.ts'
import type { Block } from '../../../../packages/base/src/node/block/open-block.ts'
import type { BlockStore } from '../../../../packages/base/src/node/block-state/call-store.ts'
import { storeInParts } from '../../../../packages/base/src/node/block-state/record-parts.ts'
import { type OpenRecord, openRecord } from '../../../../packages/base/src/node/block-state/store-records.ts'
import { RaftLogError } from '../../../../packages/raftlog/src/errors.ts'
import { StateHistory } from '../../../../packages/raftlog/src/node/app-state/history.ts'
import * as journal from '../../../../packages/raftlog/src/node/journal/journal-records.ts'
import { anyFormat, type Format, getsChecksum, isSame, readVector, type Targets } from '../../../../test/fuzz/target.ts'
import { RecordFollower } from '../../../packages/manager/src/stores/host/record-follower.ts'
import { decodeRecord, encodeRecord, type Step } from '../../../packages/manager/src/stores/host/record-format.ts'
import type { StoreCalls } from '../../../packages/manager/src/stores/host/store-calls.ts'

/** Separates the records of one input. */
const NEXT = '<next>'
const joinRecords = (records: readonly Uint8Array[]): Buffer =>
  Buffer.from(records.map((record) => Buffer.from(record).toString('latin1')).join(NEXT), 'latin1')
const splitRecords = (input: Buffer) =>
  input
    .toString('latin1')
    .split(NEXT)
    .map((text, index) => ({ index, record: Buffer.from(text, 'latin1') }))

const EVENT = { list: [1.5, 'a"', null], map: new Map([[1n, new Set([Uint8Array.of(1)])]]), at: new Date(0), $map: 1 }
const EXACT_STATE = { one: EVENT, same: EVENT, none: undefined, buffer: Buffer.of(1), words: Uint32Array.of(1) }

/** A journal without a lock has its key beside it, so whoever can write to it can choose the content. */
const JOURNAL_CONTENT: readonly Format[] = [
  {
    seeds: [{}, { version: 2 }].map((more) =>
      journal.encodeEntry([EVENT, 'x'].map((event) => ({ type: 'host-recorded', event, ...more }))),
    ),
    run: (input) => {
      const records = [...journal.applyEntry(StateHistory.EMPTY, input).records()]
      ok(input[0] === 0x23 || isSame(journal.encodeEntry(records), input), 'an entry has two forms')
      return true
    },
  },
  {
    seeds: [EVENT, EXACT_STATE].map((state) =>
      journal.encodeSnapshot(StateHistory.EMPTY.after({ type: 'host-kept', state })),
    ),
    run: (input) => {
      const history = journal.decodeSnapshot(input)
      ok(Number.isSafeInteger(history.version), 'a version is no number')
      ok(input[0] === 0x23 || isSame(journal.encodeSnapshot(history), input), 'a snapshot has two forms')
      return [...history.records()].length > 0
    },
  },
]

async function journalInStore(): Promise<Format> {
  const sample = JSON.parse(readVector('raftlog/journal-in-store.json').toString()) as [number, string][]
  const [snapshot, entry] = sample.map(([, text]) => Buffer.from(text, 'base64')) as [Buffer, Buffer]
  const body = entry.subarray(entry.indexOf('\n') + 1)
  const part = (id: string, number: number): Buffer =>
    Buffer.concat([Buffer.from(`3 ${id.repeat(16)} ${number} 2\n`), body.subarray(number * 99, number * 99 + 99)])
  const wrapper = createBlockWrapper(new Uint8Array(32), 'journal')
  const locks = { wrapper: () => wrapper, formerWrapper: () => null, checkLocked: () => undefined }
  const block = { name: 'journal', store: {}, Refusal: RaftLogError, ...locks } as unknown as Block
  const read = async (input: Buffer): Promise<unknown[]> => {
    const store = storeInParts(
      {
        read: async (from: number) => splitRecords(input).slice(from),
      } as unknown as BlockStore,
      () => new RaftLogError('LOG_GAP', 'the parts are damaged'),
    )
    const opened: OpenRecord[] = []
    for (const stored of await store.read(0))
      opened.push(await openRecord(block, opened.at(-1)?.position ?? null, stored))
    return opened.map(({ index, events }) => JSON.stringify([index, events]))
  }
  const seeds = [joinRecords([snapshot, entry]), joinRecords([snapshot, part('a', 0), part('b', 0), part('b', 1)])]
  const written = await read(seeds[1]!)
  ok(written.length === 2)
  return {
    seeds,
    run: async (input) => {
      // Only a process that has seen the later records notices that they are lost.
      for (const found of await read(input)) ok(written.includes(found), 'a changed record opens')
      return true
    },
  }
}

const PUT = { kind: 'put', key: 'a', created: 2, modified: 2, version: 1, lease: 7, upload: -1 } as const
const STEPS: readonly (readonly Step[])[] = [
  [
    { kind: 'lease', id: 7, owner: 'w', ttlMs: 2000 },
    { ...PUT, value: Buffer.from('one') },
  ],
  [{ kind: 'part', upload: 1, value: Buffer.from('two') }],
  [
    { ...PUT, key: 'b/roster', modified: 4, lease: 0, upload: 1, value: Buffer.of() },
    { kind: 'end', id: 7 },
  ],
  [
    { kind: 'delete', key: 'a', end: 'c' },
    { kind: 'base', index: 1 },
  ],
]

export const recordTargets: Targets = {
  journal: async () => ({
    files:
      /journal\/journal-records|app-state\/(plain-data|state-text|history)|block-state\/(record-parts|store-records|state-file-codec)/,
    words: [NEXT],
    inputs: 8000,
    ...anyFormat(...JOURNAL_CONTENT, await journalInStore()),
  }),

  // The records are not authenticated. Their values are, and the targets `shared-log` and `rows` have those.
  'manager-records': () => {
    const written = STEPS.map((steps, index) => encodeRecord(index, { writer: 'w', count: index, steps }))
    return {
      files: /^manager\/src\/stores\/host\/(record-format|record-follower|key-table)/,
      seeds: [joinRecords(written), written[0]!],
      words: [NEXT],
      inputs: 6000,
      run: async (input) => {
        const [records, isCorrected] = [splitRecords(input), getsChecksum(input)]
        for (const { index, record } of isCorrected ? records : []) {
          const sum = hash('sha256', Buffer.concat([Buffer.from(String(index)), record.subarray(0, -16)]), 'buffer')
          sum.copy(record.subarray(-16))
        }
        // A process that starts after a `trim` gets only the later records.
        let end = 1
        const first = records.length === written.length ? input.length % 2 : 0
        const read = async (from: number) => records.slice(Math.max(from, first), first > 0 ? undefined : end)
        const follower = new RecordFollower({ read } as unknown as StoreCalls, () => 0)
        for (end of [1, records.length]) await follower.read()
        follower.table.wantedBase()
        for (const stored of records.slice(follower.table.base)) {
          const content = decodeRecord(stored)
          ok(isCorrected || isSame(stored.record, written[stored.index]!), 'a damaged record is read')
          const again = decodeRecord({ ...stored, record: encodeRecord(stored.index, content) })
          ok(JSON.stringify(again) === JSON.stringify(content), 'a record changes when it is written again')
          const size = content.steps.reduce((sum, { value }) => sum + value!.length, 0)
          ok(size <= stored.record.length - stored.record.indexOf('\n') - 17, 'the values of a record overlap')
          for (const { kind } of content.steps) ok(typeof kind === 'string', 'the kind of a step is no string')
        }
        return true
      },
    }
  },
}
