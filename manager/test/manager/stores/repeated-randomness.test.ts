import { systemRandom } from 'leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { encryptLastSeenRecords } from '../../../packages/manager/src/nodes/last-seen-file.ts'
import { decodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { encryptRow } from '../../../packages/manager/src/stores/replicas/rows.ts'

const KEY = Buffer.alloc(32, 1)

function encryptSighting(host: string): Uint8Array {
  const file = encryptLastSeenRecords([{ nodeId: 'n', host, heardAt: 1 }], [KEY])
  const [, [box]] = decodePlainData(file) as [string, [{ readonly body: Uint8Array }]]
  return box.body
}

it.each([
  ['rows of replicas', (host: string) => encryptRow(KEY, 'row', host)],
  ['files of sightings', encryptSighting],
])('two %s share no keystream if a restored machine repeats its random bytes', (_, encrypt) => {
  expect(encrypt('a')).not.toEqual(encrypt('a'))
  using _random = vi.spyOn(systemRandom, 'bytes').mockImplementation((length) => new Uint8Array(length))
  expect(encrypt('a')).toEqual(encrypt('a'))
  const [first, second] = [encrypt('a'.repeat(32)), encrypt('b'.repeat(32))]
  const difference = Buffer.from(first.map((byte, at) => byte ^ second[at]!))
  expect(difference.includes(Buffer.alloc(32, 0x61 ^ 0x62))).toBe(false)
})
