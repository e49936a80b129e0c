// A bare server of Node with mTLS. It loads nothing, and never asks who its client is. For a renewal, it does only the
// cryptography and the system calls: it verifies one signature, makes one, and flushes one record.

import { createPrivateKey, createPublicKey, sign, verify } from 'node:crypto'
import { open } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { createServer, type ServerOptions } from 'node:https'
import { buffer } from 'node:stream/consumers'

interface FloorOptions extends ServerOptions {
  readonly port: number
  readonly key: string
  /** The file for the records of renewals. */
  readonly log: string
}

const { port, log, ...tls } = JSON.parse(process.argv[2]!) as FloorOptions
const privateKey = createPrivateKey(tls.key)
const publicKey = createPublicKey(privateKey)
const logFile = await open(log, 'a')
let body = ''

async function renew(request: IncomingMessage): Promise<string> {
  const csr = await buffer(request)
  const signature = sign('sha256', csr, privateKey)
  verify('sha256', csr, publicKey, signature)
  await logFile.write(signature)
  await logFile.datasync()
  return JSON.stringify({ certificate: tls.cert })
}

createServer({ ...tls, requestCert: true, minVersion: 'TLSv1.3' }, (request, response) => {
  if (request.method === 'POST') void renew(request).then((text) => response.end(text))
  else response.end(body)
}).listen(port, '127.0.0.1', () => process.send!('ready'))
process.on('message', (value) => {
  body = JSON.stringify({ value })
  process.send!('stored')
})
process.on('disconnect', () => process.exit())
