import { expect, it } from 'vitest'
import { ALWAYS_IN_PARTS, encodePart } from '../../../../../blocks/storage/src/state/store-calls/part-format.ts'
import { type PartedStore, storeInParts } from '../../../../../blocks/storage/src/state/store-calls/record-parts.ts'
import type { StoredRecord } from '../../../../../blocks/storage/src/stores/store.ts'

/** Returns a part. The attempt's id repeats the hexadecimal digit `attempt`. */
function part(recordIndex: number, attempt: string, partNumber: number, partCount: number, text: string): Uint8Array {
  const header = { recordIndex, attemptId: attempt.repeat(16), partNumber, partCount }
  return encodePart(ALWAYS_IN_PARTS, header, Buffer.from(text))
}

const readTexts = async (store: PartedStore): Promise<string[]> =>
  (await store.read(1)).map(({ index, record }) => `${index}: ${Buffer.from(record).toString()}`)

it('an attempt is not completed across parts that were trimmed unread', async () => {
  const parts = [
    part(0, 'a', 0, 1, 'first'),
    part(1, 'b', 0, 2, 'lost '),
    part(1, 'c', 0, 1, 'winner'),
    part(2, 'd', 0, 2, 'snap'),
    part(1, 'b', 1, 2, 'attempt'),
    part(2, 'd', 1, 2, 'shot'),
  ].map((record, index): StoredRecord => ({ index, record }))
  let storedParts = parts.slice(0, 2)
  const read = async (from: number) => storedParts.filter(({ index }) => index >= from)
  const connect = (): PartedStore =>
    storeInParts({ read, append: async () => false, trim: async () => undefined }, Error, ALWAYS_IN_PARTS)

  const earlyReader = connect()
  expect(await readTexts(earlyReader)).toEqual([])
  // The early reader never sees the winner, which has ended the attempt `b`.
  storedParts = parts.slice(3)
  expect(await readTexts(earlyReader)).toEqual(['2: snapshot'])
  expect(await readTexts(connect())).toEqual(['2: snapshot'])
})
