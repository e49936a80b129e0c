import assert from 'node:assert'
import { inspect } from 'node:util'
import { Secret } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'

const MARK = 'hunter2-marked'
const marked = (): Uint8Array<ArrayBuffer> => new TextEncoder().encode(MARK)
const show = (value: unknown): string => inspect(value, { depth: 20, showHidden: true, getters: true })

describe('Secret', () => {
  it('is not deep-equal to one with other bytes, by a field that does not depend on them', () => {
    const [otter, stoat, secondOtter] = [new Secret('otter'), new Secret('stoat'), new Secret('otter')]
    assert.notDeepStrictEqual({ value: otter }, { value: stoat })
    assert.notDeepEqual({ value: otter }, { value: stoat })
    // A copy of the fields shows what `toEqual` sees without the equality tester of these tests.
    expect(structuredClone(otter)).not.toEqual(structuredClone(stoat))
    expect(structuredClone(otter)).not.toEqual(structuredClone(secondOtter))
  })

  it.each<[string, (secret: Secret) => string]>([
    ['text', (secret) => String(secret)],
    ['JSON', (secret) => JSON.stringify({ secret })],
    ['inspect', (secret) => show({ secret })],
    ['a copy of its properties', (secret) => show(Object.assign({}, secret))],
    ['its keys', (secret) => Reflect.ownKeys(secret).map(String).join()],
  ])('does not show in %s', (_, print) => {
    const text = print(new Secret(marked()))
    expect(text).not.toContain(MARK)
    expect(text).not.toContain(Buffer.from(MARK).toString('hex').slice(0, 8))
    expect(text).not.toContain('104, 117')
  })

  it('is printed as [secret]', () => {
    const secret = new Secret(marked())
    expect([secret.toString(), JSON.stringify(secret), inspect(secret)]).toEqual(['[secret]', '"[secret]"', '[secret]'])
  })

  it('passes its bytes to the callback of expose, and returns the result', () => {
    expect(new Secret(marked()).expose((bytes) => new TextDecoder().decode(bytes))).toBe(MARK)
  })

  it('zeroes the array that it was given, and can be disposed twice', () => {
    const bytes = marked()
    const secret = new Secret(bytes)
    secret[Symbol.dispose]()
    secret[Symbol.dispose]()
    expect(bytes).toEqual(new Uint8Array(MARK.length))
    expect([secret.wiped, secret.sizeBytes]).toEqual([true, MARK.length])
  })

  it('is wiped at the end of its scope, also after an error', () => {
    const bytes = marked()
    expect(() => {
      using _secret = new Secret(bytes)
      throw new Error('left')
    }).toThrow('left')
    expect(bytes.every((byte) => byte === 0)).toBe(true)
  })

  it('makes independent copies with copyOf and clone', () => {
    const bytes = marked()
    const copy = Secret.copyOf(bytes)
    const clone = copy.clone()
    copy[Symbol.dispose]()
    expect(bytes).toEqual(marked())
    expect(clone.expose((view) => new Uint8Array(view))).toEqual(marked())
  })

  it('refuses to work once it is wiped', () => {
    const secret = new Secret(marked())
    const other = new Secret(marked())
    secret[Symbol.dispose]()
    expect(() => secret.expose((bytes) => bytes.length)).toThrowCode('SECRET_WIPED')
    expect(() => secret.clone()).toThrowCode('SECRET_WIPED')
    expect(() => secret.equals(other)).toThrowCode('SECRET_WIPED')
    expect(() => other.equals(secret)).toThrowCode('SECRET_WIPED')
  })

  it('compares values', () => {
    const secret = new Secret(marked())
    expect(secret.equals(new Secret(marked()))).toBe(true)
    expect(secret.equals(Secret.copyOf(marked().subarray(1)))).toBe(false)
    expect(secret.equals(Secret.copyOf(marked().map((byte, at) => (at === 3 ? byte ^ 1 : byte))))).toBe(false)
  })

  it('takes only bytes or a string', () => {
    expect(() => new Secret(42 as unknown as Uint8Array)).toThrow(TypeError)
  })
})
