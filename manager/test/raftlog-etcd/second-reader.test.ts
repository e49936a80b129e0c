import { createDecipheriv, createHash, hkdfSync } from 'node:crypto'
import { expect, it } from 'vitest'
import { openSealed } from '../../packages/raftlog-etcd/src/keys/member-key.ts'
import { CLUSTER, LOG, testCluster } from './etcd-support.ts'

const utf8 = (text: string): Buffer => Buffer.from(text, 'utf8')
const short = (text: string): Buffer => Buffer.concat([Buffer.of(text.length), utf8(text)])
const sha256 = (data: Uint8Array): Buffer => createHash('sha256').update(data).digest()

/** Opens a value, by docs/contributing/formats/log-format.md alone. */
function openValue(
  value: Buffer,
  dek: Uint8Array,
): { readonly kind: number; readonly type: number; readonly body: Buffer } {
  const [prefix, frame] = [value.subarray(0, 80), value.subarray(80)]
  const [kind = 0] = prefix.subarray(5)
  const label = utf8('leastwise raftlog-etcd value key v1')
  const info = Buffer.concat([label, Buffer.of(kind), prefix.subarray(56, 64), short(CLUSTER), short(LOG)])
  const key = new Uint8Array(hkdfSync('sha256', dek, prefix.subarray(24, 56), info, 32))
  const nonce = Buffer.concat([Buffer.alloc(11), Buffer.of(1)])
  const associated = Buffer.concat([sha256(prefix), Buffer.alloc(8), frame.subarray(0, 40), prefix.subarray(64)])
  const opened = createDecipheriv('aes-256-gcm', key, nonce).setAAD(associated).setAuthTag(frame.subarray(-16))
  const body = Buffer.concat([opened.update(frame.subarray(40, -16)), opened.final()])
  return { kind, type: frame.readUInt8(4), body }
}

it('finds in etcd what the page on formats says', async () => {
  const { etcd, keys, create } = testCluster()
  const log = await create('one')
  await log.append([utf8('hello')])
  await log.saveSnapshot({ index: 1n, term: 1n, data: utf8('state') })
  const place = `/leastwise/${CLUSTER}/${LOG}`
  const { signal } = new AbortController()
  const { kvs } = await etcd.connect().range({ key: `${place}/`, end: `${place}0` }, { signal })
  const values = new Map(kvs.map(({ key, value }) => [key.slice(place.length + 1), Buffer.from(value)]))

  // "LWEK" ‖ version(1) ‖ members(1) ‖ generation(4) ‖ key id(16) ‖ length(1) id ‖ public key(32) ‖ length(2) box ‖ value
  const roster = values.get('roster')!
  const boxAt = 26 + short('one').length + 32 + 2
  const valueAt = boxAt + roster.readUInt16BE(boxAt - 2)
  const boxed = Buffer.from(openSealed(keys.get('one')!, roster.subarray(boxAt, valueAt))!)
  const dek = boxed.subarray(-32)
  const label = utf8('leastwise raftlog-etcd data key for a member v1')
  const owner = [roster.subarray(6, 10), ...[CLUSTER, LOG, 'one'].map(short), roster.subarray(10, 26)]
  expect(boxed).toEqual(Buffer.concat([label, ...owner, dek]))
  const inside = Buffer.concat([sha256(roster.subarray(0, valueAt)), Buffer.of(0, 0)])
  expect(openValue(roster.subarray(valueAt), dek)).toEqual({ kind: 4, type: 5, body: inside })

  expect(openValue(values.get('frames/0000000000000001')!, dek)).toEqual({
    ...{ kind: 1, type: 1 },
    body: Buffer.concat([Buffer.of(0, 0, 0, 5), utf8('hello')]),
  })
  const head = openValue(values.get('head')!, dek).body
  // change(8) ‖ last and base, each frames(8) ‖ index(8) ‖ term(8) ‖ tag(16) ‖ 1 ‖ id(16) ‖ index(8) ‖ term(8) ‖ chunks(4) ‖ bytes(8) ‖ tag(16)
  expect([head.readBigUInt64BE(16), head.readUInt8(88), head.readUInt32BE(121), head.readBigUInt64BE(125)]).toEqual([
    1n,
    1,
    1,
    5n,
  ])
  const snapshot = values.get(`snapshots/${head.toString('hex', 89, 105)}/00000000`)!
  expect(openValue(snapshot, dek)).toEqual({ kind: 3, type: 4, body: utf8('state') })
  await log.close()
})
