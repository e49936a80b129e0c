import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { decodeSnapshot } from '../../packages/raftlog/src/node/journal/journal-records.ts'

it.each([{ exact: '["o",hunter2]' }, { exact: '["hunter2"]' }, { exact: '["bigint","hunter2"]' }, { version: '2' }])(
  'a snapshot of a journal with %j is refused with a code, and is not quoted',
  async (fields) => {
    const snapshot = Buffer.from(`#2${JSON.stringify([{ type: 'host-kept', state: null, ...fields }])}`)
    const error = await Promise.resolve(snapshot)
      .then(decodeSnapshot)
      .catch((thrown: unknown) => thrown)
    expect(error).toThrowCode('JOURNAL_UNREADABLE')
    expect(inspect(error)).not.toContain('hunter2')
  },
)
