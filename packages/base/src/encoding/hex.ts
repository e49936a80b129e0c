import { checkBytes } from '../arguments/argument-checks.ts'

/** Formats bytes as lower-case hex. The check comes first, because the error of `toHex` would quote a wrong value. */
export function formatHex(bytes: Uint8Array): string {
  checkBytes('binary data', bytes)
  return Uint8Array.prototype.toHex.call(bytes)
}

/** Decodes hex in either case. The caller has checked the text. */
export const parseHex = (text: string): Uint8Array<ArrayBuffer> => Uint8Array.fromHex(text)
