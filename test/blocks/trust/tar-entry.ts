/** Writes the checksum of a tar header of 512 bytes. */
export function writeTarChecksum(header: Buffer): void {
  const sum = header.fill(' ', 148, 156).reduce((total, byte) => total + byte, 0)
  header.write(`${sum.toString(8)}\0`, 148)
}

/** A tar header with its content in ASCII. The types `L` and `x` give the name of the next entry. */
export function tarEntry(name: string, type: string, content: string): Buffer {
  const entry = Buffer.alloc(512 * (1 + Math.ceil(content.length / 512)))
  const fields = {
    0: name,
    124: content.length.toString(8).padStart(11, '0'),
    156: type,
    257: 'ustar\x0000',
    512: content,
  }
  for (const [at, text] of Object.entries(fields)) entry.write(text, Number(at))
  writeTarChecksum(entry.subarray(0, 512))
  return entry
}
