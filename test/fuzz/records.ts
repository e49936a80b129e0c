/** Separates the records of one input. */
export const NEXT = '<next>'
export const joinRecords = (records: readonly Uint8Array[]): Buffer =>
  Buffer.from(records.map((record) => Buffer.from(record).toString('latin1')).join(NEXT), 'latin1')
export const splitRecords = (input: Buffer) =>
  input
    .toString('latin1')
    .split(NEXT)
    .map((text, index) => ({ index, record: Buffer.from(text, 'latin1') }))
