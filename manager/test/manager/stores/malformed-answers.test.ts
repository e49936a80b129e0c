import { hash } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { appStatesStatePart } from '../../../packages/manager/src/state/parts/host-state.ts'
import { decodeRecord } from '../../../packages/manager/src/stores/host/record-format.ts'
import { CALLS, clientWithAnswer } from '../../support/postgres-answers.ts'

const ROW = ['/a', 'b25l', '3', '2', '1', '0']

describe('an answer of PostgreSQL', () => {
  const ask = async (call: keyof typeof CALLS, answer: unknown): Promise<unknown> =>
    await CALLS[call](clientWithAnswer(JSON.stringify(answer)))

  it('is read in the form of the SQL functions', async () => {
    expect(await ask('range', { revision: '3', rows: [ROW] })).toMatchObject({ kvs: [{ key: '/a', version: 1n }] })
  })

  it.each([
    ['range', null],
    ['range', { revision: '3' }],
    ['range', { revision: '3x', rows: [] }],
    ['range', { revision: '3', rows: [Object.fromEntries(ROW.entries())] }],
    ['range', { revision: '3', rows: [ROW.with(5, '')] }],
    ['range', { revision: '3', rows: [['/a', { length: 2 ** 30 }, '3', '2', '1', '0']] }],
    ['ranges', [{ revision: 1.5, rows: [] }]],
    ['txn', { revision: '3', succeeded: 'false', ranges: [] }],
    ['watch', { revision: '3', compacted: '0' }],
    ['lease', 'x'],
  ] as const)('to %s counts as lost if it is %j', async (call, answer) => {
    const error = await ask(call, answer).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'ETCD_UNREACHABLE', message: expect.stringContaining('malformed') as string })
    expect(error).not.toMatchObject({ notApplied: true })
  })
})

describe('a record of a manager in a store, with a right checksum,', () => {
  const decode = (...steps: readonly object[]): unknown => {
    const body = Buffer.from(`\x01${JSON.stringify({ writer: 'w', count: 1, steps })}\nabc`)
    const sum = hash('sha256', Buffer.concat([Buffer.from('0'), body]), 'buffer')
    return decodeRecord({ index: 0, record: Buffer.concat([body, sum.subarray(0, 16)]) })
  }
  const part = { kind: 'part', upload: 0, bytes: 3 }

  it('is refused if its values overlap, or if a kind is no string', () => {
    expect(decode(part)).toMatchObject({ steps: [{ value: Buffer.from('abc') }] })
    expect(() => decode(part, { ...part, bytes: -3 }, part)).toThrowCode('RECORD_NOT_AUTHENTIC')
    expect(() => decode({ ...part, kind: ['part'] })).toThrowCode('RECORD_NOT_AUTHENTIC')
  })
})

it("a malformed state of the host in a manager's snapshot is refused with a code", () => {
  const event = { type: 'host-kept', name: 'a', state: null, exact: '["o",' } as const
  expect(() => appStatesStatePart.evolve(new Map(), event)).toThrowCode('JOURNAL_UNREADABLE')
})
