import { describe, expect, it } from 'vitest'
import type { SecretReader } from '../../packages/secrets/src/ports.ts'

/** The setup of a reader under test. It holds exactly one granted value. */
export interface ReaderUnderTest {
  readonly reader: SecretReader
  readonly id: string
  readonly value: Uint8Array
}

/** The contract of every {@link SecretReader}. */
export function secretReaderContract(name: string, create: () => ReaderUnderTest): void {
  const signal = new AbortController().signal

  describe(`${name} keeps the contract of a secret reader`, () => {
    it('reads a granted secret', async () => {
      const { reader, id, value } = create()
      using secret = await reader.read(id, { signal })
      expect(secret.expose((bytes) => new Uint8Array(bytes))).toEqual(value)
    })

    it('gives each caller a separate copy', async () => {
      const { reader, id, value } = create()
      const first = await reader.read(id, { signal })
      using second = await reader.read(id, { signal })
      first[Symbol.dispose]()
      expect(second.expose((bytes) => new Uint8Array(bytes))).toEqual(value)
      using third = await reader.read(id, { signal })
      expect(third.expose((bytes) => new Uint8Array(bytes))).toEqual(value)
    })

    it('refuses a secret that is not granted', async () => {
      const { reader } = create()
      await expect(reader.read('another', { signal })).rejects.toThrowCode('SECRET_NOT_GRANTED')
    })

    it('rejects with the reason of an aborted signal', async () => {
      const { reader, id } = create()
      const reason = new Error('enough')
      await expect(reader.read(id, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    })
  })
}
