// The records of a manager in a store of the host.
import { ok } from 'node:assert'
import { hash } from 'node:crypto'
import { joinRecords, NEXT, splitRecords } from '../../../../test/fuzz/records.ts'
import { getsChecksum, isSame, type Targets } from '../../../../test/fuzz/target.ts'
import { RecordFollower } from '../../../packages/manager/src/stores/host/record-follower.ts'
import { decodeRecord, encodeRecord, type Step } from '../../../packages/manager/src/stores/host/record-format.ts'
import type { StoreCalls } from '../../../packages/manager/src/stores/host/store-calls.ts'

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
