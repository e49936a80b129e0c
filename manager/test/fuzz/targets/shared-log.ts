import { ok } from 'node:assert'
import { nodeCipherSuite as suite } from '../../../../packages/raftlog/src/node/cipher-suite.ts'
import { utf8 } from '../../../../test/blocks/log/support/log-support.ts'
import { correctChecksums } from '../../../../test/fuzz/checksums.ts'
import { isSame, type Targets } from '../../../../test/fuzz/target.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { decodeEntries, encodeEntries } from '../../../packages/raftlog-etcd/src/frames/frame-body.ts'
import { decodeHead, encodeHead } from '../../../packages/raftlog-etcd/src/head/head-record.ts'
import { decodeValue, openValue, sealValue } from '../../../packages/raftlog-etcd/src/keys/sealed-value.ts'

export const sharedLogTargets: Targets = {
  'shared-log': () => {
    const context = { clusterId: 'c', logId: 'l', suite }
    const key = { id: '00'.repeat(16), idBytes: new Uint8Array(16), dek: new Uint8Array(32) }
    const [tag, first] = [new Uint8Array(16), { index: 1n, term: 1n, count: 2 }]
    const body = encodeEntries([utf8('one'), utf8('two')])
    const place = { kind: 1, sequence: 1n, previous: tag } as const
    const { value } = sealValue(context, key, place, { type: 1, ...first }, body, seededRandom(1))
    const end = { frames: 1n, index: 2n, term: 1n, tag }
    const snapshot = { id: 'ab'.repeat(16), index: 1n, term: 1n, chunks: 1, bytes: 5n, tag }
    return {
      files: /^raftlog-etcd\/src\/(frames\/frame-body|head\/head-record|keys\/sealed-value)/,
      seeds: [
        value,
        body,
        ...[null, snapshot].map((one) => encodeHead({ change: 1n, last: end, base: end, snapshot: one })),
      ],
      inputs: 5000,
      run: (input) => {
        const [head, entries] = [decodeHead(input), decodeEntries(new Uint8Array(input), first)]
        ok(head === null || isSame(encodeHead(head), input), 'a head has two forms')
        ok(entries === null || isSame(encodeEntries(entries.map(({ data }) => data)), input), 'entries have two forms')
        const clear = decodeValue(correctChecksums(input), suite)
        if (clear === null || openValue(context, key.dek, clear, input) === null) return false
        ok(isSame(input, value), 'a changed value opens')
        return true
      },
    }
  },
}
