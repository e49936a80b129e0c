import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { type AgentOptions, openAgent } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { directorySource, systemTrust } from 'leastwise/trust/node'
import { expect, onTestFinished, vi } from 'vitest'
import { createSealingZone } from '../../../test/blocks/trust/sealing-support.ts'
import { decision } from '../../../test/mistakes/support/decision.ts'
import { isServed, listen, respond } from '../../../test/mistakes/support/network.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { BUILDS, clusterWith, HOUR_MS, MANAGER } from '../cluster/support/join-rule-rig.ts'

/** Opens a manager in memory, which serves signed metadata. `open` lets a new agent join the zone `pay`. */
async function openCluster() {
  const [zone, bed] = [await createSealingZone(), createTestbed()]
  onTestFinished(bed.close)
  await zone.publisher.sign({ bill: { handler: 'bill', zone: 'pay' } })
  const manager = await bed.openManager({ ...MANAGER, trustPublic: zone.published })
  const open = async (options: Partial<AgentOptions>) => {
    const { id, token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    return await bed.openAgent({ directory: id, managers: [manager.address], token, ...options })
  }
  return { ...zone, bed, manager, open }
}

decision('openAgent joins no cluster with the token of another one', async () => {
  const { bed, manager, open } = await openCluster()
  const other = await bed.openManager({ directory: 'other', listen: '127.0.0.1:4243' })
  return {
    bad: { token: (await other.tokens.create({ role: 'worker' })).token },
    good: { token: (await manager.tokens.create({ role: 'worker' })).token },
    run: async ({ token }) => await open({ token }),
  }
})

decision('openAgent joins by a rule only in the cluster that it names', async () => {
  const [bed, otherBed] = [createTestbed(), createTestbed()]
  for (const { close } of [bed, otherBed]) onTestFinished(close)
  const { cluster, jwtWith } = await clusterWith(bed, BUILDS)
  let count = 0
  return {
    bad: { cluster: (await clusterWith(otherBed, BUILDS)).cluster },
    good: { cluster },
    run: async (given) => {
      count += 1
      const rule = { rule: BUILDS.name, jwt: () => jwtWith(), ...given }
      await bed.openAgent({ directory: `job-${count}`, managers: [MANAGER.listen], join: rule })
    },
  }
})

decision('an agent with trust runs no unsigned function', async () => {
  const { manager, open, published } = await openCluster()
  const ports = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(published) })
  return {
    bad: { handler: 'unsigned', trust: { root: readFileSync(join(published, '1.root.json')), ...ports } },
    good: { handler: 'bill' },
    run: async ({ handler, ...options }) => {
      const name = handler === 'bill' ? handler : 'unsigned'
      await using agent = await open(options)
      const work = vi.fn<() => undefined>()
      agent.run(name, work)
      const { id } = await manager.tasks.create({ handler: name, nodeId: agent.id }, { readyWithinMs: 30_000 })
      await manager.tasks.ended(id)
      return work.mock.calls.length > 0
    },
    accepts: { 'trust: omitted': 'optional' },
  }
})

for (const lists of [false, true])
  decision(
    `an agent with a reader key takes no plain value, ${lists ? 'with' : 'without'} unsealedSecrets`,
    async () => {
      const { manager, open, readerKey } = await openCluster()
      await manager.secrets.create({ name: 'db', value: 'plain' })
      await manager.secrets.grant('db', { zone: 'pay' })
      return {
        bad: { readerKey, ...(lists ? { unsealedSecrets: ['db-test'] } : {}) },
        good: { unsealedSecrets: ['db'] },
        reused: 'prepares',
        run: async (options) => {
          await using agent = await open(options)
          return await agent.secrets.get('db')
        },
        accepts: lists ? {} : { 'readerKey: omitted': 'optional' },
      }
    },
  )

/** Opens a real manager and a caller. `open` lets a further agent join. */
async function openRealCluster() {
  const manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  const open = async (options: Partial<AgentOptions>) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await openAgent({ directory: tempDir(), managers: [manager.address], token, ...options })
  }
  return { manager, open, caller: await open({ acceptStaleEvictions: true }) }
}

decision('an agent refuses a proof for another origin', async () => {
  const { open, caller } = await openRealCluster()
  onTestFinished(caller.close)
  const url = 'https://app.test'
  return {
    bad: { origin: `${url}.other.test` },
    good: { origin: url },
    run: async (options) => {
      await using agent = await open(options)
      const headers = await caller.http.headers({ method: 'GET', url })
      return await agent.http.peerOf(new Request(url, { headers }))
    },
  }
})

decision('an agent refuses its peers after a day without an eviction list', {
  bad: { acceptStaleEvictions: false },
  good: { acceptStaleEvictions: true },
  run: async (options) => {
    // An agent keeps the function `Date.now`, so the clock is replaced first.
    vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true })
    using _clock = { [Symbol.dispose]: () => void vi.useRealTimers() }
    const cluster = await openRealCluster()
    await using caller = cluster.caller
    await using agent = await cluster.open(options)
    const server = createServer(agent.tls.serverOptions(), respond)
    agent.tls.serve(server, { admit: (peer) => peer !== null })
    const port = await listen(server)
    const call = async () => await isServed(port, { agent: caller.tls.agent({ role: 'worker' }, { keepAlive: false }) })
    await expect.poll(call).toBe(true)
    await cluster.manager.close()
    vi.setSystemTime(Date.now() + 25 * HOUR_MS)
    return await call()
  },
})
