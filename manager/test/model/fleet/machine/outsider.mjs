// A machine without an identity. It sends a proof again that it has seen, and reads the certificates of servers.
import { once } from 'node:events'
import tls from 'node:tls'
import { send } from './requests.mjs'

export const outsider = async () => ({
  replay: async (host, dpop) => await send(`http://${host}:8080/`, { headers: { dpop } }),
  expiryOf: async (host) => {
    const socket = tls.connect({ host, port: 8443, rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    const { validTo } = socket.getPeerX509Certificate()
    socket.on('error', () => {}).destroy()
    return Date.parse(validTo)
  },
})
