// A worker is out of reach during a root rotation, and is evicted so that the rotation can end. Then it returns.
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { type BlockEvent, clientContextOptions, createNodeKey, systemPorts } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { expect, it, onTestFinished } from 'vitest'
import { requires } from '../../support/probes.ts'
import { until } from '../../support/until.ts'
import { listen, newGrant } from '../machine/support.ts'
import { openServer, send, V1, watchWarnings } from './support.ts'

const ignore = (): void => undefined

it('the worker learns of its eviction, ends its task and wipes its secret', requires('tmpfs'), async () => {
  watchWarnings()
  const { ca, me, secrets, url, join } = await openServer()
  const network = { isDown: false, sockets: [] as Socket[] }
  const connectUnlessDown = (): Socket => {
    if (network.isDown) throw new Error('no network')
    const socket = connect(Number(new URL(url).port), '127.0.0.1')
    network.sockets.push(socket)
    return socket
  }
  const identity = await join({ connect: connectUnlessDown })
  await secrets.put('vpn', 'otter')
  await secrets.grant({ taskId: 'vpn', nodeId: identity.nodeId, files: { key: 'vpn' } })
  const [stop, files] = [new AbortController(), [] as string[]]
  onTestFinished(() => stop.abort())
  const ended = receiveSecrets({
    identity,
    signal: stop.signal,
    onError: ignore,
    run: async ({ directory, signal }) => {
      files.push(`${directory}/key`)
      await once(signal, 'abort')
    },
  })
  const file = await until('the task', () => files[0] ?? null)

  network.isDown = true
  for (const socket of network.sockets) socket.destroy()
  const oldRoot = ca.trustBundle
  await ca.rotateRoot()
  await ca.evict(identity.nodeId)
  await until('the end of the rotation', () => !me.trustBundle.includes(oldRoot))
  expect(existsSync(file)).toBe(true)
  network.isDown = false

  expect(await ended).toBe('evicted')
  expect([identity.isEvicted, existsSync(file)]).toEqual([true, false])
})

/** Returns the options of a client whose certificate has this node id, and comes from a root that nobody trusts. */
async function untrustedClient(clusterId: string, nodeId: string, trustBundle: string) {
  const [signer, privateKey] = [createNodeKey(), createNodeKey()]
  const authority = await openAuthority({ certificate: await selfSignedRoot(signer, systemPorts), signer }, systemPorts)
  const grant = { clusterId, nodeId, role: 'worker', lifetimeMs: 3_600_000 } as const
  const { pem } = await issueCertificate(authority, await createCsr(privateKey), grant, systemPorts)
  const { cert, key } = clientContextOptions({ privateKey, certificateChain: pem, trustBundle })
  return { cert, key, rejectUnauthorized: false, agent: false }
}

it('an untrusted certificate gets only a refusal, whichever id it has, and no event names that id', async () => {
  const events: BlockEvent[] = []
  const { ca, url, join, reached } = await openServer({ onEvent: (event) => events.push(event) })
  const [member, evictedId] = [await join(), newGrant().nodeId]
  await ca.evict(evictedId)
  const codes = new Map([
    [evictedId, 'PEER_EVICTED'],
    [member.nodeId, 'PEER_UNTRUSTED'],
    [newGrant().nodeId, 'PEER_UNTRUSTED'],
  ])
  for (const [nodeId, code] of codes) {
    const client = await untrustedClient(ca.clusterId, nodeId, ca.trustBundle)
    for (const path of ['/orders', `${V1}secrets`, `${V1}evictions`]) {
      expect(await send(url + path, client)).toEqual([403, JSON.stringify({ code })])
      expect(events.at(-1)).toMatchObject({ event: 'peer-refused', code })
      expect(JSON.stringify(events.at(-1))).not.toContain(nodeId)
    }
  }
  expect(reached).toEqual([])
  expect(await send(`${url}/orders`, member.clientOptions())).toEqual([200, 'host'])
})

it('a node of another cluster is not called evicted, although it has the id of an evicted node', async () => {
  const { ca, url } = await openServer()
  const evictedId = newGrant().nodeId
  await ca.evict(evictedId)
  const client = await untrustedClient('z'.repeat(25), evictedId, ca.trustBundle)
  expect(await send(`${url}/orders`, client)).toEqual([403, '{"code":"PEER_UNTRUSTED"}'])
})

it("a worker's own server calls such a certificate untrusted, because it has no CA to ask", async () => {
  const { ca, join } = await openServer()
  const evictedId = newGrant().nodeId
  await ca.evict(evictedId)
  const url = await listen((await join()).serveHttps())
  const client = await untrustedClient(ca.clusterId, evictedId, ca.trustBundle)
  expect(await send(url, client)).toEqual([403, '{"code":"PEER_UNTRUSTED"}'])
})
