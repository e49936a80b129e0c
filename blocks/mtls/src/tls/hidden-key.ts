// Node keeps the TLS options on each socket, so a logged socket, request or error would show the private key. This file
// gives the key a form that TLS reads, and that a logger does not print.

import { inspect } from 'node:util'

const PLACEHOLDER = '[private key: use toString()]'

/**
 * An uncaught error and `console.dir` ignore the hooks below, and print the first 100 bytes of a buffer. PEM allows any
 * line before its header.
 */
const PADDING = `${' '.repeat(100)}\n`

const showPlaceholder = (): string => PLACEHOLDER

/** A template literal asks for a string. An agent that uses `+` to put the key into the name of a pool gets none. */
function toPrimitive(this: Buffer, hint: string): string {
  return hint === 'string' ? this.toString() : PLACEHOLDER
}

/** Returns a private key in PEM as a new `Buffer`, which gives its text only to `toString` and to a template literal. */
export function hiddenKey(pem: string): Buffer {
  const text = PADDING + pem.trimStart()
  // `Buffer.from` would take memory that other buffers share, and a log of such a buffer could show the key.
  const key = Buffer.alloc(Buffer.byteLength(text), text)
  return Object.defineProperties(key, {
    [inspect.custom]: { value: showPlaceholder },
    [Symbol.toPrimitive]: { value: toPrimitive },
    toJSON: { value: showPlaceholder },
  })
}
