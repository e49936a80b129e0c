import { runInNewContext } from 'node:vm'
import { defaultCrypto } from 'leastwise/identity/x509'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

describe('defaultCrypto', () => {
  it('has the curves of @peculiar/webcrypto, which Node lacks', async () => {
    const { subtle } = defaultCrypto
    const keys = await subtle.generateKey({ name: 'ECDSA', namedCurve: 'K-256' }, false, ['sign', 'verify'])
    const [algorithm, data] = [{ name: 'ECDSA', hash: 'SHA-256' }, new Uint8Array(1)]
    const signature = await subtle.sign(algorithm, keys.privateKey, data)
    expect(await subtle.verify(algorithm, keys.publicKey, signature, data)).toBe(true)
  })

  it.each([
    ['a Buffer', () => Buffer.alloc(20, 7).subarray(4)],
    ['an ArrayBuffer of another realm', () => runInNewContext('new Uint8Array(16).fill(7).buffer') as ArrayBuffer],
  ])('reads a key, a nonce and data in %s before the caller can wipe them', async (_kind, create) => {
    async function thenWipe<Result>(call: (bytes: ReturnType<typeof create>) => Promise<Result>): Promise<Result> {
      const bytes = create()
      const result = call(bytes)
      ;(ArrayBuffer.isView(bytes) ? bytes : new Uint8Array(bytes)).fill(0)
      return await result
    }
    const { subtle } = defaultCrypto
    const key = await thenWipe(async (raw) => await subtle.importKey('raw', raw, 'AES-GCM', false, ['encrypt']))
    const algorithm = runInNewContext('({ name: "AES-GCM" })') as { name: string }
    const box = await thenWipe(async (iv) => await subtle.encrypt(Object.assign(algorithm, { iv }), key, iv))
    const iv = new Uint8Array(16).fill(7)
    const sameKey = await crypto.subtle.importKey('raw', iv, 'AES-GCM', false, ['decrypt'])
    expect(new Uint8Array(await crypto.subtle.decrypt({ name: 'AES-GCM', iv }, sameKey, box))).toEqual(iv)
  })

  it("uses the runtime's Web Crypto if @peculiar/webcrypto loads but cannot sign", async () => {
    const { Crypto } = await import('@peculiar/webcrypto')
    const broken = vi.spyOn(Object.getPrototypeOf(new Crypto().subtle) as typeof crypto.subtle, 'sign')
    broken.mockRejectedValue(new Error('the schema is unknown'))
    onTestFinished(() => broken.mockRestore())
    // The query gives a copy of the module that has not chosen its provider yet.
    const copy = '../../../../packages/identity/src/x509/provider.ts?unloaded'
    const { subtle } = ((await import(copy)) as { readonly defaultCrypto: typeof defaultCrypto }).defaultCrypto
    const [algorithm, data] = [{ name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }, new Uint8Array(1)]
    const keys = await subtle.generateKey(algorithm, false, ['sign', 'verify'])
    const signature = await subtle.sign(algorithm, keys.privateKey, data)
    expect(await crypto.subtle.verify(algorithm, keys.publicKey, signature, data)).toBe(true)
  })

  it('takes a key inside an algorithm', async () => {
    const { subtle } = defaultCrypto
    const keys = await subtle.generateKey({ name: 'ECDH', namedCurve: 'P-256' }, false, ['deriveBits'])
    const bits = await subtle.deriveBits({ name: 'ECDH', public: keys.publicKey }, keys.privateKey, 128)
    expect(bits.byteLength).toBe(16)
  })

  it('fills exactly the given view with random bytes, also a large one', () => {
    const bytes = new Uint8Array(100_032)
    const view = bytes.subarray(16, -16)
    expect(defaultCrypto.getRandomValues(view)).toBe(view)
    const parts = [bytes.subarray(0, 16), view.subarray(0, 16), view.subarray(-16), bytes.subarray(-16)]
    expect(parts.map((part) => part.some(Boolean))).toEqual([false, true, true, false])
    expect(() => defaultCrypto.getRandomValues([] as never)).toThrow(TypeError)
    expect(defaultCrypto.randomUUID()).toHaveLength(36)
  })
})
