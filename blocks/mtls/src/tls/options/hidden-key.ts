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

/**
 * Returns a stand-in for the `ArrayBuffer` of a key. An agent of Node names its pool by `Buffer.from(key.buffer, …)` in
 * Base64, and that call asks for `valueOf`. Other readers still get the bytes: `fs.promises.writeFile` iterates, and
 * `new Blob` slices. TLS reads the memory itself.
 */
function hideMemory(bytes: Buffer): object {
  return {
    valueOf: showPlaceholder,
    [Symbol.iterator]: () => bytes.values(),
    slice: (start?: number, end?: number) => bytes.buffer.slice(start, end),
  }
}

function hide(bytes: Buffer): Buffer {
  return Object.defineProperties(bytes.subarray(), {
    buffer: { value: hideMemory(bytes) },
    // lodash clones a buffer with `slice`, which calls this.
    subarray: { value: (start?: number, end?: number) => hide(bytes.subarray(start, end)) },
    [inspect.custom]: { value: showPlaceholder },
    [Symbol.toPrimitive]: { value: toPrimitive },
    toJSON: { value: showPlaceholder },
  })
}

/** Returns a private key in PEM as a new `Buffer`, which gives its text only to `toString` and to a template literal. */
export function hiddenKey(pem: string): Buffer {
  const text = PADDING + pem.trimStart()
  // `Buffer.from` would take memory that other buffers share, and a log of such a buffer could show the key.
  return hide(Buffer.alloc(Buffer.byteLength(text), text))
}
