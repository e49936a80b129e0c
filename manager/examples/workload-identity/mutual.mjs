import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, get } from 'node:https'
import { openAgent } from 'leastwise/agent'

const token = () => readFileSync('token', 'utf8')
const agent = await openAgent({ directory: 'agent', managers: ['127.0.0.1:4242'], token })
const shop = await agent.identity('shop')

const isShop = ({ subjectaltname }) => subjectaltname === 'URI:spiffe://prod.example/zone/api/service/shop'

const server = createServer(shop.tls({ ca: shop.bundle.ca, requestCert: true }), (request, response) => {
  response.writeHead(isShop(request.socket.getPeerCertificate()) ? 204 : 403).end()
})
await once(server.listen(8443, '127.0.0.1'), 'listening')
async function followRenewals() {
  for await (const { cert, key, bundle } of shop.watch()) server.setSecureContext({ cert, key, ca: bundle.ca })
}
followRenewals()
  .catch(console.error)
  .finally(() => server.close())

const checkServerIdentity = (_host, certificate) => (isShop(certificate) ? undefined : new Error('another service'))
// A shared agent could reuse a connection or a session, and skip this check.
const request = get('https://127.0.0.1:8443', shop.tls({ ca: shop.bundle.ca, checkServerIdentity, agent: false }))
const [response] = await once(request, 'response')
console.log(response.resume().statusCode)
await agent.close()
