import { hex } from '@scure/base'
import { inThisRealm } from './bytes.ts'

/** Formats bytes as lower-case hex. */
export const formatHex = (bytes: Uint8Array): string => hex.encode(inThisRealm(bytes))

/** Decodes hex in either case. The caller has checked the text, because the library's error would quote a part of it. */
export const parseHex = (text: string): Uint8Array<ArrayBuffer> => hex.decode(text)
