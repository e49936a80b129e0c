import * as fc from 'fast-check'
import type { Certificate } from 'leastwise/identity'
import { expect, it } from 'vitest'

export type Call<Given> = (given: Given) => unknown
type Fields = Record<string, unknown>

/** A copy with the values of the getters too, so a new field of a parser is tested by itself. */
export function allFieldsOf(parsed: object): Fields {
  const names = [...Object.keys(parsed), ...Object.getOwnPropertyNames(Object.getPrototypeOf(parsed))]
  const fields = names.filter((name) => name !== 'constructor').map((name) => [name, (parsed as Fields)[name]])
  return structuredClone(Object.fromEntries(fields) as Fields)
}

/** Changes one place of the value, which `at` chooses. */
function changed(value: unknown, at: number): unknown {
  if (value instanceof Uint8Array)
    return at % 2 === 0
      ? value.map((byte, index) => byte ^ Number(index === at % value.length))
      : Uint8Array.of(...value, ...value)
  if (Array.isArray(value))
    return value.length === 0 || at % 2 === 0
      ? [...(value as unknown[]), 'more']
      : value.with(at % value.length, changed(value[at % value.length], at >> 1))
  if (typeof value === 'string') return value.startsWith('-----') ? value.replace('\nM', '\nN') : `${value}x`
  if (typeof value === 'number') return value + 1 + at
  if (typeof value !== 'object' || value === null) return value !== true
  const names = Object.keys(value)
  const name = names[at % names.length] ?? ''
  return { ...value, [name]: changed((value as Fields)[name], at >> 1) }
}

/** Declares the tests of a call that takes a peer's object. `code` is the error for a changed copy. */
export function testCall<Given extends object>(parsed: Given, call: Call<Given>, code: string): void {
  const run = async (given: unknown) => await call(given as Given)
  const fields = allFieldsOf(parsed)

  it('gives the same result for each true copy', async () => {
    const expected = await run(parsed)
    for (const copy of [structuredClone(parsed), { ...parsed }, fields]) expect(await run(copy)).toEqual(expected)
  })

  it('refuses a copy with one changed field, also an inherited one', async () => {
    const { der, ...derived } = fields
    const refusesEach = async (at: number, isInherited: boolean) => {
      for (const [name, value] of Object.entries(derived)) {
        const change = { [name]: changed(value, at) }
        const forged = isInherited ? Object.assign(Object.create(change) as object, { der }) : { ...fields, ...change }
        await expect(run(forged), name).rejects.toThrowCode(code)
      }
    }
    await fc.assert(fc.property(fc.nat(4095), fc.boolean(), refusesEach), { numRuns: 4 })
  })

  it('refuses a copy without its bytes', async () => {
    await expect(run({ ...fields, der: undefined })).rejects.toThrow(TypeError)
    await expect(run(JSON.parse(JSON.stringify(parsed)))).rejects.toThrow(TypeError)
  })
}

/** Declares the tests of a call that takes a certificate which the host itself trusts. */
export function testOwnCall(parsed: Certificate, call: Call<Certificate>): void {
  const run = async (given: unknown) => await call(given as Certificate)

  it('gives the same result', async () => {
    const expected = await run(parsed)
    for (const copy of [structuredClone(parsed), { ...parsed }]) expect(await run(copy)).toEqual(expected)
  })

  it('refuses a copy that has lost its bytes, or whose bytes are damaged', async () => {
    await expect(run(JSON.parse(JSON.stringify(parsed)))).rejects.toThrow()
    await expect(run({ der: parsed.der.slice(0, -1) })).rejects.toMatchObject({ name: 'IdentityError' })
  })
}
