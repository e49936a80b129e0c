import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as tlsConnect } from 'node:tls'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { createSessionRegistry } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { fetchTrustBundle } from '../../../../packages/swarm/src/node/client/joining/trust-bundle.ts'
import { rawCall, rawHttp2 } from '../../../support/swarm-raw.ts'
import { startManager, tokenFor } from '../../../support/swarm-server.ts'

const HOUR_MS = 3_600_000

/** Whether a server takes a connection from this address of the machine. */
async function isTaken(port: number, localAddress: string): Promise<boolean> {
  const below = connect({ host: '127.0.0.1', port, localAddress })
  const socket = tlsConnect({ socket: below, rejectUnauthorized: false, ALPNProtocols: ['h2'] })
  onTestFinished(() => {
    socket.destroy()
  })
  return await new Promise<boolean>((resolve) => {
    socket.once('secureConnect', () => {
      resolve(true)
    })
    socket.once('close', () => {
      resolve(false)
    })
    socket.on('error', () => undefined)
  })
}

describe('a manager with anonymous clients', () => {
  it('enforces the total connection limit, however many addresses the clients use', requires('Linux'), async () => {
    const { port, server } = await startManager({ limits: { maxConnections: 3, maxConnectionsPerAddress: 2 } })
    for (let host = 1; host <= 5; host += 1) expect(await isTaken(port, `127.0.0.${host}`)).toBe(true)
    await expect.poll(() => server.sessions().length, { timeout: 20_000 }).toBe(3)
  })

  it('closes an anonymous connection that is idle after its first request', async () => {
    const { port, server } = await startManager({ limits: { anonymousIdleMs: 100, firstCallTimeoutMs: HOUR_MS } })
    const session = await rawHttp2(port, { ALPNProtocols: ['h2'] })
    const closed = once(session, 'close')
    expect(await rawCall(session, 'CA/GetRootCACertificate')).toMatchObject({ grpcStatus: 0 })
    await closed
    await expect.poll(() => server.sessions(), { timeout: 20_000 }).toEqual([])
  })
})

describe('a node that is joining a cluster', () => {
  it("refuses an oversized trust bundle from an unverified manager, even if the bundle matches the token's digest", async () => {
    const { address, manager } = await startManager()
    const { signal } = new AbortController()
    const fetched = async (bytes: Uint8Array): Promise<unknown> => {
      manager.trustBundle = () => bytes
      return await fetchTrustBundle({ address, token: tokenFor(bytes), clock: systemClock, signal })
    }
    const bundle = manager.trustBundle()
    await fetched(bundle)
    const huge = Buffer.concat([bundle, Buffer.alloc(1_000_000, '\n')])
    await expect(fetched(huge)).rejects.toThrowCode('MANAGER_REFUSED')
  })
})

describe('the registry of sessions', () => {
  it('accepts a registration after the clock of the manager was set back', () => {
    const sessions = createSessionRegistry({ random: systemRandom })
    const now = Date.now()
    const register = (at: number) => () => sessions.register('node', at)
    for (let count = 0; count < 3; count += 1) register(now)()
    expect(register(now)).toThrowCode('REGISTRATION_LIMIT')
    expect(register(now - HOUR_MS)).not.toThrow()
  })
})
