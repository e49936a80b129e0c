/** Formats bytes as lower-case hex. */
export const formatHex = (bytes: Uint8Array): string => Uint8Array.prototype.toHex.call(bytes)

/** Decodes hex in either case. The caller has checked the text. */
export const parseHex = (text: string): Uint8Array<ArrayBuffer> => Uint8Array.fromHex(text)
