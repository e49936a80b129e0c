// The binary formats as `docs/contributing/formats/block-protocol.md` describes them. This file uses none of our codecs.

export const LIST_PREFIX = 'leastwise: evicted nodes and certificates of a cluster, form 1.'
export const LINK_PREFIX = 'leastwise key link v1: this key names the next key of its node.'

/** Puts a big-endian length of two bytes before each value. */
export const fields = (...values: readonly Uint8Array[]): Buffer =>
  Buffer.concat(values.flatMap((value) => [Uint8Array.of(value.length >> 8, value.length & 255), value]))

function createReader(bytes: Buffer) {
  let at = 0
  const take = (length: number): Buffer => bytes.subarray(at, (at += length))
  const number = (length: number): number => take(length).readUIntBE(0, length)
  return { take, number, field: (length: number): Buffer => take(number(length)), offset: (): number => at }
}

interface Entry {
  readonly nodeId?: string
  readonly serial?: string
  readonly issuerKeyId?: string | null
  readonly reason: number
  readonly at: number
  readonly until: number
}

function readEntries(bytes: Buffer): readonly Entry[] {
  const { take, number, field, offset } = createReader(bytes)
  const entries: Entry[] = []
  while (offset() < bytes.length) {
    const target =
      number(1) === 1
        ? { nodeId: take(25).toString() }
        : { serial: field(1).toString('hex'), issuerKeyId: field(1).toString('hex') || null }
    entries.push({ ...target, reason: number(1), at: number(5), until: number(5) })
  }
  return entries
}

/** Returns the fields of an eviction list, and the bytes that its signature covers. */
export function readList(base64: string) {
  const bytes = Buffer.from(base64, 'base64')
  const { take, number, field, offset } = createReader(bytes)
  const [start, clusterId] = [take(5).toString(), field(1).toString()]
  const head = { clusterId, sequence: number(6), base: number(6), issuedAt: number(5), validUntil: number(5) }
  const signers = Array.from({ length: number(1) }, () => field(3).toString('hex'))
  const [all, algorithm] = [readEntries(field(4)), number(1)]
  const signed = Buffer.concat([Buffer.from(`${LIST_PREFIX}\n`), bytes.subarray(0, offset())])
  const signature = field(2).toString('hex')
  if (start !== 'LWEV\u0001' || offset() !== bytes.length) throw new Error('the list has another form')
  const pieces = all.filter(({ until }) => until === 1).map(({ issuerKeyId }) => issuerKeyId)
  const [entries, roots] = [all.filter(({ until }) => until !== 1), Buffer.from(pieces.join(''), 'hex').toString()]
  return { signed, decoded: { ...head, signers, entries, roots, algorithm, signature } }
}
