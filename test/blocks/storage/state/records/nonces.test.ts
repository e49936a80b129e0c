import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { sealKeyFile } from '../../../../../blocks/mtls/src/key-file/key-file-codec.ts'
import { openBox, sealBox } from '../../../../../blocks/storage/src/block/aes-box.ts'
import { joinBox, sealList } from '../../../../../blocks/storage/src/block/seal-list.ts'
import { seededRandom } from '../../../../support/seeded-random.ts'

const KEY = new Uint8Array(32).fill(1)
/** A list is encrypted in pieces, and this text ends one. */
const LONG = 'é'.repeat(70_000)
const countNonces = (boxes: readonly Buffer[]): number => new Set(boxes.map((box) => box.toString('hex', 0, 12))).size

describe.each<[string, (items: readonly string[], context: string) => Promise<Buffer>]>([
  ['a record', async (items, context) => sealBox(KEY, Buffer.from(JSON.stringify(items)), context)],
  ['a snapshot', async (items, context) => await joinBox('', await sealList(KEY, ['', items, ''], context))],
])('the nonce of %s of a block', (_, seal) => {
  it('is new for the same content, so that it confirms no guess', async () => {
    expect(countNonces([await seal(['a'], '1'), await seal(['a'], '1')])).toBe(2)
  })

  it('differs for each content and place, although a restored machine repeats its random bytes', async () => {
    const random = vi.spyOn(crypto, 'randomBytes').mockImplementation((size) => Buffer.alloc(size))
    syncBuiltinESMExports()
    onTestFinished(() => {
      random.mockRestore()
      syncBuiltinESMExports()
    })
    const items = ['a', LONG, 'a']
    const box = await seal(items, '1')
    expect(countNonces([box, await seal(items, '1')])).toBe(1)
    const others = [await seal(items, '2'), await seal(items.with(0, 'b'), '1'), await seal(items.with(2, 'b'), '1')]
    const middle = 50_000
    others.push(await seal(items.with(1, `${LONG.slice(0, middle)}è${LONG.slice(middle + 1)}`), '1'))
    expect(countNonces([box, ...others])).toBe(5)
    expect(String(openBox(KEY, box, '1'))).toBe(JSON.stringify(items))
  })
})

it('the nonce of a key file depends on random bytes, on the private key and on the certificate', () => {
  const nonceOf = (seed: number, byte: number, certificateChain: string): string => {
    const content = { privateKey: new Uint8Array(100).fill(byte), certificateChain, trustBundle: 'root', companion: {} }
    const bytes = sealKeyFile(content, { wrapperId: 'clear', wrapped: KEY, clear: KEY }, seededRandom(seed))
    return (JSON.parse(Buffer.from(bytes).toString()) as { readonly nonce: string }).nonce
  }
  expect(new Set([nonceOf(1, 1, 'a'), nonceOf(2, 1, 'a'), nonceOf(1, 2, 'a'), nonceOf(1, 1, 'b')]).size).toBe(4)
})
