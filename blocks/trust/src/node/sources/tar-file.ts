// Reads one file from an uncompressed tar archive of signed metadata, without unpacking the archive.
//
// Each entry is a header of 512 bytes, and then its content in whole blocks. A header has the name at offset 0, the
// size at 124, a checksum at 148, the type at 156, and a prefix of the name at 345. The type `0` is a file. An entry of
// the type `L` or `x` holds a long name for the next entry.

import { type FileHandle, open } from 'node:fs/promises'

const BLOCK = 512
/** A repository has a file for each role, and its older roots. */
const MAX_ENTRIES = 4096
const MAX_NAME_BYTES = 64 * 1024

/** Bytes of the file; fewer where it ends. */
async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.alloc(length)
  const { bytesRead } = await file.read(bytes, 0, length, position)
  return bytes.subarray(0, bytesRead)
}

const textIn = (block: Buffer, start: number, end: number): string => {
  const field = block.subarray(start, end)
  const zero = field.indexOf(0)
  return field.subarray(0, zero < 0 ? field.length : zero).toString()
}

function sizeIn(block: Buffer): number {
  // The sum of the header's bytes, with spaces in the place of the sum itself.
  const sum = block.reduce((total, byte, at) => total + (at >= 148 && at < 156 ? 0x20 : byte), 0)
  const size = Number.parseInt(textIn(block, 124, 136), 8)
  if (Number.parseInt(textIn(block, 148, 156), 8) !== sum || !(size >= 0))
    throw new TypeError('this is neither a directory nor a tar file without compression')
  return size
}

/** The name that an extended header gives to the file behind it, if it gives one. */
function extendedName(text: string, type: string): string | null {
  if (type === 'L') return text.replace(/\0.*$/s, '')
  return /^\d+ path=(.*)$/m.exec(text)?.[1] ?? null
}

/** Where the content of a file lies. */
interface Place {
  readonly at: number
  readonly size: number
}

/**
 * Lists all regular files by name. If several have the same name, the last one is used, as when the archive is
 * unpacked.
 */
async function list(file: FileHandle): Promise<ReadonlyMap<string, Place>> {
  const files = new Map<string, Place>()
  let longName: string | null = null
  let at = 0
  for (let entry = 0; entry < MAX_ENTRIES; entry += 1) {
    const block = await readAt(file, at, BLOCK)
    // A block of zeros ends the archive.
    if (at > 0 && block.every((byte) => byte === 0)) return files
    const size = sizeIn(block)
    const type = String.fromCharCode(block[156] ?? 0)
    if (type === 'L' || type === 'x') {
      longName =
        extendedName((await readAt(file, at + BLOCK, Math.min(size, MAX_NAME_BYTES))).toString(), type) ?? longName
    } else {
      // Only the POSIX format, which has `ustar` and a zero byte at offset 257, has the prefix.
      const prefix = block.toString('latin1', 257, 263) === 'ustar\0' ? textIn(block, 345, 500) : ''
      const own = longName ?? `${prefix === '' ? '' : `${prefix}/`}${textIn(block, 0, 100)}`
      longName = null
      if (type === '0' || type === '\0') files.set(own.replace(/^\.\//, ''), { at: at + BLOCK, size })
    }
    at += BLOCK + Math.ceil(size / BLOCK) * BLOCK
  }
  throw new RangeError(`tar file has over ${MAX_ENTRIES} entries`)
}

/**
 * Reads a metadata file from a tar archive, but at most `maxBytes + 1` bytes. Returns `null` if there is no such file.
 * The metadata may be at the top of the archive, or in a folder.
 */
export async function readFromTar(path: string, name: string, maxBytes: number): Promise<Uint8Array | null> {
  await using file = await open(path)
  const files = await list(file)
  // Each publication has `timestamp.json`, so that file shows in which folder the metadata is.
  const timestamp = [...files.keys()].find((each) => /(^|\/)timestamp\.json$/.test(each)) ?? ''
  const folder = timestamp.slice(0, timestamp.lastIndexOf('/') + 1)
  const found = files.get(`${folder}${name}`)
  return found === undefined ? null : new Uint8Array(await readAt(file, found.at, Math.min(found.size, maxBytes + 1)))
}
