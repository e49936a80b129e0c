import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { generateUnlockKey, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import * as undici from 'undici'
import { afterAll, expect } from 'vitest'
import { entry } from '../support/catalogue.ts'
import { data } from '../support/logs.ts'
import { isServed, listen } from '../support/network.ts'
import { port } from '../support/values.ts'
import { raw } from '../support/watch.ts'

const unlockKey = generateUnlockKey()
const storage = { store: memoryStore(), unlockKey }
const ca = await openCa(storage)
const tokens = await openJoinTokens({ ...storage, trustBundle: ca.trustBundle })
const stored = await openSecrets({ ...storage, ca })
const server = await openIdentity({ store: memoryStore(), ca })
const https = server.serveHttps({ tokens, secrets: stored })
await once(https.listen(0, '127.0.0.1'), 'listening')
const url = `https://127.0.0.1:${(https.address() as AddressInfo).port}`
const { token } = await tokens.create({ role: 'worker', zone: 'pay' })
const worker = await openIdentity({ store: memoryStore(), url, token })

const started = Promise.withResolvers<StartingTask>()
const stop = new AbortController()
const run = async (begun: StartingTask): Promise<void> => {
  started.resolve(begun)
  await once(begun.signal, 'abort')
}
const receiving = receiveSecrets({ identity: worker, run, signal: stop.signal })
await stored.put('db', data)
await stored.grant({ taskId: 'web', nodeId: worker.nodeId, files: { pin: 'db' }, service: 'web' })
const task = await started.promise
port(undici)

afterAll(async () => {
  stop.abort()
  await receiving
  await worker.close()
  https.close()
  for (const block of [server, stored, tokens, ca]) await block.close()
})

entry('a service that calls itself', async ({ identity, log, fails }) => {
  await using service = await identity.openService({ directory: task.directory })
  const wanted = { service: 'web', zone: 'pay' }
  const at = await listen(
    createServer(service.serverOptions(), (request, response) => {
      Object.assign(service.peerOf(request), { service: 'admin', zone: 'ops' })
      response.end(service.peerOf(request, { ...wanted }).nodeId)
    }),
  )
  for (const _ of [1, 2]) expect(await isServed(at, service.clientOptions({ ...wanted }))).toBe(true)
  await fails(async () => await isServed(at, service.clientOptions({ ...wanted, zone: 'ops' })))
  const dispatcher = service.dispatcher(undici, { ...wanted })
  log('response', await undici.fetch(`https://127.0.0.1:${at}`, { dispatcher: raw(dispatcher) }))
  service.tls({ ca: ca.trustBundle })
  await fails(() => service.clientOptions({ service: token }))
  await fails(() => service.clientOptions({ service: 'web', zone: token }))
})

entry('a grant with a service, and a conditional put', async ({ secrets, together, fails }) => {
  await using block = await secrets.openSecrets({ store: memoryStore(), unlockKey, ca })
  const grant = { nodeId: worker.nodeId, files: {}, serviceLifetimeMs: 60_000 }
  await together(async (service) => await block.grant({ ...grant, taskId: service, service }))
  for (const { taskId, service } of await block.grants()) expect(service).toBe(taskId)
  await fails(async () => await block.grant({ ...grant, taskId: 'other', service: token }))
  await block.put('db', data, { ifVersion: 0 })
  await fails(async () => await block.put('db', data, { ifVersion: 0 }))
})

entry('a listener for the changes of a task', async ({ watch, fails }) => {
  const onChange = watch(task.onChange, 'task.onChange')
  await fails(() => onChange(token as never))

  // The sweeps know a listener by the name of its option.
  const addListener = watch((options: { readonly onChange: () => void }) => task.onChange(options.onChange), 'task')
  const changed = Promise.withResolvers<undefined>()
  addListener({ onChange: () => changed.resolve(undefined) })
  await stored.put('db', randomUUID())
  await changed.promise
})
