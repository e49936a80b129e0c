import type { AddressInfo } from 'node:net'
import { createServer, type TLSSocket, connect as tlsConnect } from 'node:tls'
import { inspect } from 'node:util'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { systemClock, systemRandom } from 'leastwise/identity/node/parts'
import { SwarmError } from 'leastwise/swarm'
import { joinCluster, openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { type TestCluster, testCluster } from '../../../../../../test/support/test-authority.ts'
import { parseManagerAddress } from '../../../../../packages/swarm/src/client/address.ts'
import { fetchTrustBundle } from '../../../../../packages/swarm/src/node/client/joining/trust-bundle.ts'
import type { Clock } from '../../../../../packages/swarm/src/ports.ts'
import { startManager, tokenFor } from '../../../../support/swarm-server.ts'

/** Time that passes at once, so that pauses between tries cost a test nothing. */
const hasty: Clock = {
  now: () => Date.now(),
  sleep: async (_ms, { signal }) => {
    signal.throwIfAborted()
    await new Promise((resolve) => setImmediate(resolve))
  },
}
const world = { clock: hasty, random: systemRandom, signal: new AbortController().signal }

/** A relay that terminates TLS with a certificate of its own cluster and keeps every byte that a caller sends. */
async function startRelay(
  own: TestCluster,
  target: number,
): Promise<{ readonly address: string; readonly heard: () => string; readonly connections: () => number }> {
  const identity = await own.issue({ role: 'manager' })
  const chunks: Buffer[] = []
  let connections = 0
  const sockets = new Set<TLSSocket>()
  const server = createServer({ ...secureContextOptions(identity), ALPNProtocols: ['h2'] }, (socket) => {
    connections += 1
    const behind = tlsConnect({ host: '127.0.0.1', port: target, rejectUnauthorized: false, ALPNProtocols: ['h2'] })
    for (const end of [socket, behind]) {
      sockets.add(end)
      end.on('error', () => undefined)
    }
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      behind.write(chunk)
    })
    behind.on('data', (chunk: Buffer) => socket.write(chunk))
    socket.on('close', () => behind.destroy())
    behind.on('close', () => socket.destroy())
  })
  server.on('tlsClientError', () => undefined)
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    heard: () => Buffer.concat(chunks).toString('latin1'),
    connections: () => connections,
  }
}

describe('joining a cluster', () => {
  it('a worker token gives the node a worker identity', async () => {
    const { address, workerToken, manager, cluster } = await startManager()
    const credentials = await joinCluster({ addresses: [address], token: workerToken, ...world })
    expect(credentials).toMatchObject({ role: 'worker', clusterId: cluster.clusterId })
    expect(manager.nodes.get(credentials.nodeId)?.role).toBe('worker')
    expect(Buffer.from(credentials.trustBundle).toString()).toBe(cluster.root.pem)
  })

  it('a manager token gives the node a manager identity, even if the node requests no role', async () => {
    const { address, managerToken } = await startManager()
    expect((await joinCluster({ addresses: [address], token: managerToken, ...world })).role).toBe('manager')
  })

  it("if the manager's certificate is not valid at the local time, the error shows the local time and the validity period", async () => {
    const cluster = await testCluster({ now: Date.now() - 3 * 86_400_000 })
    const { address, workerToken } = await startManager({ cluster })
    const refusal = await joinCluster({ addresses: [address], token: workerToken, ...world }).catch(String)
    expect(refusal).toContain(`the certificate of the manager is not valid at ${new Date().toISOString().slice(0, 13)}`)
    expect(refusal).toContain(`valid from ${new Date(cluster.root.notBefore).toISOString()}`)
  })

  it("fails without a retry if the node's authorization callback refuses the manager", async () => {
    const { address, workerToken } = await startManager()
    let asked = 0
    const authorize = (): void => {
      asked += 1
      throw new SwarmError('MANAGER_UNSIGNED', 'the operators have not signed for this manager')
    }
    const openLink: typeof openManagerLink = (at, trust) =>
      openManagerLink(at, trust.kind === 'unverified' ? trust : { ...trust, authorize })
    const joining = joinCluster({ addresses: [address], token: workerToken, openLink, ...world })
    await expect(joining).rejects.toThrowCode('MANAGER_UNSIGNED')
    expect(asked).toBe(1)
  })

  it('the same key gets the same node id, and a new key gets a new node id', async () => {
    const { address, workerToken } = await startManager()
    const pendingKey = await createPendingKey()
    const first = await joinCluster({ addresses: [address], token: workerToken, pendingKey, ...world })
    const again = await joinCluster({ addresses: [address], token: workerToken, pendingKey, ...world })
    const other = await joinCluster({ addresses: [address], token: workerToken, ...world })
    expect(again.nodeId).toBe(first.nodeId)
    expect(other.nodeId).not.toBe(first.nodeId)
  })

  it('waits if the manager issues the certificate with a delay', async () => {
    const { address, workerToken, manager } = await startManager()
    manager.settings.holdIssuance = true
    const joining = joinCluster({ addresses: [address], token: workerToken, ...world })
    while (manager.calls.status === 0) await new Promise((resolve) => setImmediate(resolve))
    await manager.release()
    expect((await joining).role).toBe('worker')
  })

  it('tries the next manager when one does not answer', async () => {
    const { address, workerToken } = await startManager()
    expect((await joinCluster({ addresses: ['127.0.0.1:1', address], token: workerToken, ...world })).role).toBe(
      'worker',
    )
  })

  it('fails after the maximum number of attempts if no manager answers', async () => {
    const { workerToken } = await startManager()
    await expect(joinCluster({ addresses: ['127.0.0.1:1'], token: workerToken, ...world })).rejects.toThrowCode(
      'MANAGER_UNREACHABLE',
    )
  })

  it('rejects with the abort reason when the abort signal fires', async () => {
    const { workerToken, address, manager } = await startManager()
    manager.settings.holdIssuance = true
    const controller = new AbortController()
    const joining = joinCluster({ addresses: [address], token: workerToken, ...world, signal: controller.signal })
    while (manager.calls.status === 0) await new Promise((resolve) => setImmediate(resolve))
    const reason = new Error('no longer wanted')
    controller.abort(reason)
    await expect(joining).rejects.toBe(reason)
  })
})

describe('a refused join', () => {
  it('a wrong token fails without a retry, and the error does not contain the token', async () => {
    const { address, manager } = await startManager()
    const wrong = tokenFor(manager.trustBundle())
    const failure = await joinCluster({ addresses: [address], token: wrong, ...world }).catch((error: unknown) => error)
    expect(failure).toBeInstanceOf(SwarmError)
    expect(failure).toMatchObject({ code: 'JOIN_TOKEN_REJECTED' })
    expect(inspect(failure, { depth: 10 })).not.toContain(wrong.slice(-25))
    expect(manager.calls.enroll).toBe(1)
  })

  it('refuses a FIPS token outside FIPS mode, before connecting', async () => {
    const { address, workerToken, manager } = await startManager()
    const token = workerToken.replace('SWMTKN-1-', 'SWMTKN-2-1-')
    manager.tokens.set(token, 'worker')
    await expect(joinCluster({ addresses: [address], token, ...world })).rejects.toThrowCode('FIPS_REQUIRED')
    expect(manager.calls.enroll).toBe(0)
  })

  it('a node with a worker token cannot join as a manager', async () => {
    const { address, workerToken, manager } = await startManager()
    await expect(
      joinCluster({ addresses: [address], token: workerToken, role: 'manager', ...world }),
    ).rejects.toThrowCode('ROLE_NOT_GRANTED')
    expect(manager.calls.enroll).toBe(1)
  })

  it('a node that asked for the worker role refuses a manager certificate', async () => {
    const { address, managerToken } = await startManager()
    await expect(
      joinCluster({ addresses: [address], token: managerToken, role: 'worker', ...world }),
    ).rejects.toThrowCode('CERTIFICATE_UNACCEPTABLE')
  })

  it('refuses a malformed token before connecting', async () => {
    await expect(joinCluster({ addresses: ['127.0.0.1:1'], token: 'SWMTKN-1-x', ...world })).rejects.toThrowCode(
      'TOKEN_MALFORMED',
    )
  })

  it('refuses a certificate that was issued for another CSR', async () => {
    const { address, workerToken, manager } = await startManager()
    manager.settings.foreignCsr = new TextEncoder().encode('another request')
    await expect(joinCluster({ addresses: [address], token: workerToken, ...world })).rejects.toThrowCode(
      'CERTIFICATE_UNACCEPTABLE',
    )
  })

  it.each([
    '',
    'host',
    'host:0',
    'host:65536',
    'host:99999',
    ':2377',
    'a b:1',
    '[::1]',
    'https://h:1',
    'h:1/x',
    '-h:1',
  ])('refuses the address %j', (text) => {
    expect(() => parseManagerAddress(text)).toThrowCode('ADDRESS_MALFORMED')
  })
})

describe('a man in the middle', () => {
  it('an attacker with another CA receives only the request for the trust bundle', async () => {
    const own = await startManager()
    const { workerToken } = await startManager()
    const relay = await startRelay(own.cluster, own.port)
    await expect(joinCluster({ addresses: [relay.address], token: workerToken, ...world })).rejects.toThrowCode(
      'CA_DIGEST_MISMATCH',
    )
    expect(relay.connections()).toBe(1)
    expect(own.manager.calls).toEqual({ enroll: 0, renew: 0, status: 0 })
    expect(relay.heard()).not.toContain('SWMTKN')
    expect(relay.heard()).not.toContain(workerToken.slice(-25))
    expect(relay.heard()).not.toContain('CERTIFICATE REQUEST')
  })

  it("an attacker who relays the correct trust bundle is detected, because the attacker's TLS certificate fails verification", async () => {
    const { workerToken, port, manager } = await startManager()
    const relay = await startRelay(await testCluster(), port)
    await expect(joinCluster({ addresses: [relay.address], token: workerToken, ...world })).rejects.toThrowCode(
      'MANAGER_UNTRUSTED',
    )
    expect(manager.calls.enroll).toBe(0)
    expect(relay.heard()).not.toContain('SWMTKN')
    expect(relay.heard()).not.toContain('CERTIFICATE REQUEST')
  })

  it('an attacker cannot add another root to the correct trust bundle', async () => {
    const { address, workerToken, manager } = await startManager()
    const foreign = await testCluster()
    manager.bundle.set(Buffer.concat([manager.trustBundle(), Buffer.from(foreign.root.pem)]))
    await expect(
      fetchTrustBundle({ address, token: workerToken, clock: systemClock, signal: world.signal }),
    ).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    expect(manager.calls.enroll).toBe(0)
  })
})
