// Three services on one worker. To keep this step short, its cluster and its tasks run in the demo's own process.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer, get, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { memoryStore, type OpenService, openCa, openIdentity, openService } from 'leastwise/identity/node'
import { type OpenSecrets, openSecrets, receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { waitFor } from './checks.ts'
import { printCall, printFact } from './print.ts'

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function createBilling(billing: OpenService): Server {
  return createServer(billing.serverOptions(), (request, response) => {
    try {
      const { service, zone = '' } = billing.peerOf(request, { service: 'web', zone: 'pay' })
      response.end(`allowed: billing sees ${service} of the zone ${zone}`)
    } catch (error) {
      response.writeHead(403).end(`refused: ${(error as { code: string }).code}`)
    }
  })
}

async function callBilling(url: string, caller: OpenService, expectedAnswer: string): Promise<void> {
  const request = get(url, caller.clientOptions({ service: 'billing' }))
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  const answer = await text(response)
  assert.equal(answer, expectedAnswer)
  printFact(`${caller.name} calls`, answer)
}

async function showCalls(
  secrets: OpenSecrets,
  nodeId: string,
  services: ReadonlyMap<string, OpenService>,
): Promise<void> {
  const start = async (service: string): Promise<OpenService> => {
    await secrets.grant({ taskId: service, nodeId, files: {}, service })
    return await waitFor(`the service ${service}`, () => services.get(service))
  }
  printCall("await secrets.grant({ taskId, nodeId, files, service: 'billing' })")
  const [billing, web, blog] = await Promise.all([start('billing'), start('web'), start('blog')])

  printCall("service.peerOf(request, { service: 'web', zone: 'pay' }) // in billing")
  await using server = createBilling(billing)
  const url = await listen(server)
  await callBilling(url, web, 'allowed: billing sees web of the zone pay')
  await callBilling(url, blog, 'refused: PEER_WRONG_SPIFFE_ID')
}

export async function callBetweenServices(): Promise<void> {
  const storage = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(storage)
  await using tokens = await openJoinTokens({ ...storage, trustBundle: () => ca.trustBundle })
  await using secrets = await openSecrets({ ...storage, ca })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  await using server = identity.serveHttps({ tokens, secrets })
  const { token } = await tokens.create({ role: 'worker', zone: 'pay' })
  await using worker = await openIdentity({ store: memoryStore(), url: await listen(server), token })

  const services = new Map<string, OpenService>()
  const run = async ({ directory, signal }: StartingTask): Promise<void> => {
    const stopped = once(signal, 'abort')
    await using service = await openService({ directory })
    services.set(service.name, service)
    await stopped
  }
  const stop = new AbortController()
  const receiving = receiveSecrets({ identity: worker, run, signal: stop.signal })
  try {
    await showCalls(secrets, worker.nodeId, services)
  } finally {
    stop.abort()
    await receiving
  }
}
