import { connect, createServer as createTcpServer } from 'node:net'
import { listenForTest } from '../../support/forward-proxy.ts'

/** Returns the payload of the binary WebSocket frames in one direction of a connection, without their masks. */
export function payloadOf(sent: Buffer): Buffer {
  const parts: Uint8Array[] = []
  for (let at = sent.indexOf('\r\n\r\n') + 4; at + 2 <= sent.length;) {
    const [opcode, isMasked, short] = [sent[at]! & 0x0f, sent[at + 1]! >= 0x80, sent[at + 1]! & 0x7f]
    const length = short === 126 ? sent.readUInt16BE(at + 2) : short === 127 ? sent.readUInt32BE(at + 6) : short
    at += short === 126 ? 4 : short === 127 ? 10 : 2
    const mask = isMasked ? sent.subarray(at, (at += 4)) : Buffer.alloc(4)
    const payload = sent.subarray(at, (at += length)).map((byte, index) => byte ^ mask[index % 4]!)
    if (opcode === 2) parts.push(payload)
  }
  return Buffer.concat(parts)
}

/** Relays to a port on loopback, and records each direction of each connection. */
export async function startRecorder(target: string) {
  const recorded: Buffer[][] = []
  const relay = createTcpServer((near) => {
    const far = connect(Number(target.split(':')[1]), '127.0.0.1')
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      const chunks: Buffer[] = []
      recorded.push(chunks)
      from.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => to.destroy())
      from.pipe(to)
    }
  })
  return { host: await listenForTest(relay), sent: () => recorded.map((chunks) => Buffer.concat(chunks)) }
}
