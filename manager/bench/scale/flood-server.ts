import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import { systemClock, systemRandom } from 'leastwise/identity/node/parts'
import { createSessionRegistry, createSwarmRoutes, type SwarmManager } from 'leastwise/swarm'
import { createSwarmServer } from 'leastwise/swarm/node'

const identity = JSON.parse(process.env['BENCH_TLS'] ?? '{}') as { readonly key: string; readonly cert: string }
const trustBundle = new TextEncoder().encode(identity.cert)

/** The floods reach no other method of a manager. */
const manager: Pick<SwarmManager, 'trustBundle'> = { trustBundle: () => trustBundle }
const authorize = (): void => undefined
const sessions = createSessionRegistry({ random: systemRandom })
const swarm = createSwarmServer({
  routes: createSwarmRoutes(manager as SwarmManager, { clock: systemClock, sessions, authorize }),
  identify: () => null,
  authorize,
})

const options = { ...identity, ...swarm.serverOptions }
const server = process.argv[2] === 'http2' ? createSecureServer(options) : createServer(options)
swarm.attach(server)
server.listen(0, '127.0.0.1', () => {
  process.send!((server.address() as AddressInfo).port)
})
process.once('disconnect', () => process.exit())
