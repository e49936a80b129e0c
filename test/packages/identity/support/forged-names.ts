import { encodeElement, encodeSequence, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import type { ForgedExtension } from './forge.ts'

/** Builds the subject alternative names. A string is a DNS name, and bytes are an encoded name of another kind. */
export const altNames = (...names: readonly (string | Uint8Array)[]): ForgedExtension => ({
  type: '2.5.29.17',
  value: encodeSequence(...names.map((name) => (typeof name === 'string' ? encodeText(0x82, name) : name))),
})
export const ipName = (...address: readonly number[]): Uint8Array => encodeElement(0x87, Uint8Array.from(address))
export const uriName = (uri: string): Uint8Array => encodeText(0x86, uri)

export const keyId = (number: number): Uint8Array => new Uint8Array(20).fill(number)
