// The records and the stored keys of an envelope.
import { ok } from 'node:assert'
import { nodeCipherSuite, systemRandom } from '../../../blocks/entries/src/node/raftlog-node.ts'
import { openEnvelope } from '../../../packages/raftlog/src/index.ts'
import { anyFormat, type Format, isSame, readVector, type Targets } from '../target.ts'

interface Sample extends Record<'clusterId' | 'keys' | 'logId' | 'unlockKey', string> {
  readonly records: readonly Record<'name' | 'record', string>[]
}

/** The id of the wrapper is only a label, so the authenticated bytes begin after it. */
const WRAPPER_ID_AT = 14
const afterWrapperId = (keys: Buffer): Buffer => keys.subarray(WRAPPER_ID_AT + keys[WRAPPER_ID_AT - 1]!)

export const envelopeTargets: Targets = {
  envelope: async () => {
    const { keys, records, ...options } = JSON.parse(readVector('raftlog/envelope.json').toString()) as Sample
    const save = (): never => {
      throw new Error('opening has replaced the keys')
    }
    const open = async (bytes: Buffer) =>
      await openEnvelope({
        ...options,
        keys: { load: async () => await Promise.resolve(bytes), save },
        create: true,
        suite: nodeCipherSuite,
        random: systemRandom,
      })
    const stored = Buffer.from(keys, 'hex')
    const envelope = await open(stored)
    const ofKeys: Format = {
      seeds: [stored],
      run: async (input) => {
        await open(input)
        ok(isSame(afterWrapperId(input), afterWrapperId(stored)), 'changed keys are accepted')
        return true
      },
    }
    const ofRecords = records.map(
      ({ name, record }): Format => ({
        seeds: [Buffer.from(record, 'hex')],
        run: (input) => {
          envelope.decrypt(name, input)
          ok(input.toString('hex') === record, 'a changed record is accepted')
          return true
        },
      }),
    )
    return { files: /^raftlog\/src\/(envelope\/|keys\/keyring)/, inputs: 4000, ...anyFormat(ofKeys, ...ofRecords) }
  },
}
