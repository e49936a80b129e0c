// A bare server of Node with mTLS. It stores nothing, and never asks who its client is.

import { createServer, type ServerOptions } from 'node:https'

const { port, ...tls } = JSON.parse(process.argv[2]!) as ServerOptions & { readonly port: number }
let body = ''

createServer({ ...tls, requestCert: true, minVersion: 'TLSv1.3' }, (_, response) => response.end(body)).listen(
  port,
  '127.0.0.1',
  () => process.send!('ready'),
)
process.on('message', (value) => {
  body = JSON.stringify({ value })
  process.send!('stored')
})
process.on('disconnect', () => process.exit())
