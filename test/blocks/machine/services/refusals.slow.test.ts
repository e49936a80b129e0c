// What a service, its worker and the CA refuse apart from a wrong or an evicted peer.
import { readFileSync, writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { selfSignedRoot } from 'leastwise/identity'
import { systemClock, systemPorts } from 'leastwise/identity/node'
import { Agent } from 'undici'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { upstreamAt } from '../../../../blocks/machine/src/opening/url-upstream.ts'
import { openServerList } from '../../../../blocks/machine/src/requesting/server-list.ts'
import { linkOf } from '../../../../blocks/server/src/ca/read-ca-link.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { listen, newCsr, serve, wrong } from '../support.ts'
import {
  call,
  filesOf,
  joinNode,
  keyService,
  leafOf,
  newStorage,
  openReplica,
  openWorker,
  serveAs,
  serviceOf,
} from './support.ts'

const BILLING = { service: 'billing' }

describe('a service', requires('tmpfs'), () => {
  it('makes no call from the first millisecond after the end of its certificate', async () => {
    const worker = await openWorker(await openReplica())
    const url = await serveAs(await serviceOf(await worker.start('billing')))
    const task = await worker.start('web', { serviceLifetimeMs: 60_000 })
    // No renewal reaches this copy.
    const copy = { directory: tempDir() }
    for (const name of ['service.pem', 'service-ca.pem', 'service-evictions'])
      writeFileSync(join(copy.directory, name), readFileSync(join(task.directory, name)))
    const web = await serviceOf(copy)

    const now = vi.spyOn(Date, 'now').mockReturnValue(leafOf(copy).validToDate.getTime() + 1)
    onTestFinished(() => now.mockRestore())
    expect(await call(url, web.clientOptions(BILLING))).toBe('failed IDENTITY_EXPIRED')
  })

  it('admits no caller from the first millisecond after the end of its certificate', async () => {
    const worker = await openWorker(await openReplica())
    const task = await worker.start('billing', { serviceLifetimeMs: 60_000 })
    const billing = await serviceOf(task)
    const web = { ...filesOf(await worker.start('web')), servername: 'billing' }
    // This server has no check in the handshake, so only `peerOf` can refuse.
    const plainUrl = await serveAs({ ...billing, serverOptions: () => ({ ...filesOf(task), requestCert: true }) })
    const handle = vi.fn<RequestListener>((_request, response) => void response.end('served'))
    const urlWithoutPeerOf = await listen(createServer(billing.serverOptions(), handle))
    expect(await call(plainUrl, web)).toContain('"web"')

    const now = vi.spyOn(Date, 'now').mockReturnValue(leafOf(task).validToDate.getTime() + 1)
    onTestFinished(() => now.mockRestore())
    expect(await call(plainUrl, web)).toBe('IDENTITY_EXPIRED')
    expect(await call(urlWithoutPeerOf, web)).toMatch(/^failed /)
    expect(handle).not.toHaveBeenCalled()
  })

  it('takes no gRPC call, and does not advise the server of the node', async () => {
    const billing = await serviceOf(await (await openWorker(await openReplica())).start('billing'))
    const refusal = new TypeError(
      'service.peerOf: give a request of a node:https or node:http2 server, or a TLS socket; a service has no adapter for gRPC',
    )
    expect(() => billing.peerOf({ getAuthContext: () => ({}) })).toThrow(refusal)
  })

  it('knows no peer on a server that asks for no certificate', async () => {
    const task = await (await openWorker(await openReplica())).start('billing')
    const billing = await serviceOf(task)
    const url = await serveAs({ ...billing, serverOptions: () => wrong(filesOf(task)) })
    expect(await call(url, { ca: filesOf(task).ca, servername: 'billing' })).toBe('PEER_UNKNOWN')
  })

  it('needs the module undici for a dispatcher, and not its class Agent', async () => {
    const web = await serviceOf(await (await openWorker(await openReplica())).start('web'))
    expect(() => web.dispatcher(wrong(Agent), BILLING)).toThrow(
      new TypeError('service.dispatcher: give the module undici itself'),
    )
  })
})

it('a worker admits no caller from the first millisecond after the end of its certificate', async () => {
  const replica = await openReplica()
  const [worker, caller] = [await joinNode(replica), await joinNode(replica)]
  await worker.updateEvictions(await replica.ca.evictions())
  const { cert, key } = caller.tls()
  const careless = { cert, key, rejectUnauthorized: false }
  const peerOf = vi.fn(worker.peerOf)
  const anonymousUrl = await serve(worker, (request) => peerOf(request).nodeId)
  const handle = vi.fn<RequestListener>((_request, response) => void response.end('served'))
  const urlWithoutPeerOf = await listen(createServer(worker.serverOptions(), handle))
  expect(await call(anonymousUrl, careless)).toBe(caller.nodeId)
  const [request] = peerOf.mock.lastCall!

  const now = vi.spyOn(Date, 'now').mockReturnValue(worker.expiresAt + 1)
  onTestFinished(() => now.mockRestore())
  expect(() => worker.peerOf(request)).toThrowCode('IDENTITY_EXPIRED')
  expect(await call(urlWithoutPeerOf, careless)).toMatch(/^failed /)
  expect(handle).not.toHaveBeenCalled()
})

it('a worker refuses an answer that has service roots, but no certificate', async () => {
  const replica = await openReplica()
  const answer = JSON.stringify({ bundle: await replica.ca.serviceBundle() })
  const url = await listen(createServer(replica.identity.serverOptions(), (_request, response) => response.end(answer)))
  const { askService } = upstreamAt(openServerList(url), systemClock, () => undefined)
  const asking = askService!(await joinNode(replica), 'grant', await newCsr(), new AbortController().signal)
  await expect(asking).rejects.toThrowCode('ROUTE_UNKNOWN')
})

it('a CA signs nothing for a node whose certificate has a former role', async () => {
  const { key, hooks } = keyService()
  const replica = await openReplica(newStorage(), { key, root: (await selfSignedRoot(key, systemPorts)).pem })
  const { nodeId, clusterId, expiresAt } = await joinNode(replica)
  await replica.ca.setRole(nodeId, 'manager')
  hooks.before = vi.fn()

  const requester = { nodeId, clusterId, role: 'worker', notAfter: expiresAt }
  const grant = { taskId: 'web', service: 'web', serviceLifetimeMs: 60_000, checkStillHeld: vi.fn() }
  const signing = linkOf(replica.ca).signServiceOf(await newCsr(), wrong(requester), wrong(grant))
  await expect(signing).rejects.toThrowCode('PEER_WRONG_ROLE')
  expect(hooks.before).not.toHaveBeenCalled()
})
