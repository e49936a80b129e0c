import { once } from 'node:events'
import { createServer } from 'node:tls'
import { hotTls } from 'leastwise/identity/node/parts'
import { issueCredentials } from './credentials.mjs'

const hot = hotTls(await issueCredentials())
const server = createServer(hot.serverOptions(), (socket) => socket.end())
hot.serve(server) // The server now follows each update.
await once(server.listen(8468, '127.0.0.1'), 'listening')

async function readServedSerial() {
  const socket = hot.dial({ host: '127.0.0.1', port: 8468 }).resume()
  await once(socket, 'secureConnect')
  return socket.getPeerCertificate().serialNumber
}

const firstSerial = await readServedSerial()
hot.update(await issueCredentials())
const secondSerial = await readServedSerial()
console.log('serves a new certificate:', secondSerial !== firstSerial)
server.close()
