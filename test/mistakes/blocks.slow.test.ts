import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import { generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node/parts'
import { openJournal } from 'leastwise/raftlog/node/parts'
import { openSecrets } from 'leastwise/secrets/node/parts'
import { openJoinTokens } from 'leastwise/tokens/node'
import { afterAll } from 'vitest'
import { CHECKS, delegated, forgedCsr, HOUR_MS, manager, newId, root, worker } from './support/cluster.ts'
import { callWith, decision } from './support/decision.ts'
import { OTHER_SERVERS, openBlocks } from './support/members.ts'
import { pass } from './support/mistakes.ts'
import { isServed, listen, respond } from './support/network.ts'

const { ca, tokens, server, member } = await openBlocks()
const unlockKey = generateUnlockKey()
const secrets = await openSecrets({ store: memoryStore(), ca, unlockKey })
afterAll(async () => await secrets.close())

/** Returns a request of the worker, which stays unanswered. */
async function openRequest(options?: object): Promise<IncomingMessage> {
  const https = createServer(callWith(server.serverOptions, options) as object)
  isServed(await listen(https), member.clientOptions()).catch(pass)
  return ((await once(https, 'request')) as [IncomingMessage])[0]
}

decision('identity.peerOf refuses another role', async () => {
  const request = await openRequest()
  return {
    bad: { role: 'manager' },
    good: { role: 'worker' },
    run: (given) => callWith(server.peerOf, request, given.role, ...('argument' in given ? [given.argument] : [])),
    more: { 'role: a predicate': { role: () => false } },
    foreign: { argument: 'pay' },
  }
})

decision('identity.peerOf refuses another zone', async () => {
  const request = await openRequest()
  return {
    bad: { role: 'worker' as const, zone: 'web-pay' },
    good: { zone: 'web' },
    run: (wanted) => server.peerOf(request, wanted),
    foreign: CHECKS,
    accepts: { 'zone: omitted': 'optional' },
  }
})

decision('a server with identity.serverOptions leaves the check to peerOf', {
  bad: { wanted: 'manager' },
  good: { wanted: 'worker' },
  run: async ({ wanted, ...options }) => server.peerOf(await openRequest(options)).role === wanted,
  foreign: { ...CHECKS, rejectUnauthorized: true },
})

for (const [field, bad] of OTHER_SERVERS)
  decision(`identity.clientOptions calls no server with another ${field}`, async () => {
    const port = await listen(member.serveHttps({}, respond))
    return {
      bad,
      good: { role: 'worker', zone: 'web', nodeId: member.nodeId },
      run: async (wanted) => await isServed(port, server.clientOptions(wanted)),
      accepts: { [`${field}: omitted`]: 'optional' },
    }
  })

decision('ca.sign refuses a forged CSR', {
  bad: { csr: forgedCsr.pem },
  good: { csr: worker.csr.pem },
  run: async ({ csr }) => await ca.sign(csr, { nodeId: newId(), role: 'worker' }),
})

decision('ca.sign refuses an evicted node', async () => {
  const bad = { nodeId: newId(), role: 'worker' as const }
  await ca.sign(manager.csr.pem, bad)
  await ca.evict(bad.nodeId)
  return { bad, good: { nodeId: newId() }, run: async (grant) => await ca.sign(delegated.csr.pem, grant) }
})

decision('tokens.create makes a token for one node', {
  bad: { role: 'worker' as const, uses: 1 },
  good: { uses: 2 },
  run: async (terms) => {
    const { token } = await tokens.create(terms)
    for (const { csr } of [worker, manager]) await tokens.redeem(token, { csr: csr.pem })
  },
})

decision('tokens.rotate ends the former token', {
  bad: { role: 'worker' as const, overlapMs: 0 },
  good: { overlapMs: HOUR_MS },
  run: async (terms) => {
    const { token } = await tokens.create({ role: 'worker' })
    await tokens.rotate(terms)
    await tokens.redeem(token)
  },
})

decision('secrets.put keeps a secret from other zones', {
  bad: { options: { zones: ['web-pay'] } },
  good: { options: { zones: ['web'] } },
  run: async ({ options }) => {
    const name = newId()
    await secrets.put(name, 'value', options)
    await secrets.grant({ taskId: name, nodeId: member.nodeId, files: { db: name } })
  },
  nested: ['options'],
  accepts: { 'options: omitted, undefined, misspelt': 'optional', 'options.zones: omitted': 'optional' },
})

decision('secrets.put keeps a secret from other services', {
  bad: { options: { services: ['web-pay'] } },
  good: { options: { services: ['web'] } },
  run: async ({ options }) => {
    const name = newId()
    await secrets.put(name, 'value', options)
    await secrets.grant({ taskId: name, nodeId: member.nodeId, files: { db: name }, service: 'web' })
  },
  nested: ['options'],
  accepts: { 'options: omitted, undefined, misspelt': 'optional', 'options.services: omitted': 'optional' },
})

decision('secrets.setServices keeps a secret from other services', {
  bad: { services: ['web-pay'] },
  good: { services: ['web'] },
  run: async ({ services }) => {
    const name = newId()
    await Promise.all([secrets.put(name, 'value'), secrets.setServices(name, services)])
    await secrets.grant({ taskId: name, nodeId: member.nodeId, files: { db: name }, service: 'web' })
  },
})

type Open = (options: {
  store: ReturnType<typeof memoryStore>
  unlockKey: string
}) => Promise<{ close: () => Promise<void> }>

for (const [call, open] of Object.entries<Open>({
  openCa,
  openJoinTokens: async (options) => await openJoinTokens({ ...options, trustBundle: root.pem }),
  openSecrets: async (options) => await openSecrets({ ...options, ca }),
  openJournal: async (options) => await openJournal({ ...options, initial: 0, evolve: () => 0 }),
}))
  decision(`${call} refuses another unlock key`, async () => {
    const store = memoryStore()
    const run = async (key: { unlockKey: string }) => await (await open({ store, ...key })).close()
    await run({ unlockKey })
    return { bad: { unlockKey: generateUnlockKey() }, good: { unlockKey }, run }
  })
