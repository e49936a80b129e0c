// As `live-objects.slow.test.ts`, for the manager's packages.
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { systemClock as clock, memoryStore } from 'leastwise/identity/node/parts'
import { allowRoles, issueCertificate } from 'leastwise/identity/parts'
import { connectManager } from 'leastwise/operator'
import { externalRoot } from 'leastwise/root'
import { createSessionRegistry, createSwarmRoutes } from 'leastwise/swarm'
import { expect, it, vi } from 'vitest'
import { URL_1 } from '../../../test/blocks/external/support/external-support.ts'
import { ca, manager, ports, random, root, worker } from '../../../test/mistakes/support/cluster.ts'
import { describeKeptCommands } from '../../../test/mistakes/support/kept-commands.ts'
import { pass, refuse } from '../../../test/mistakes/support/mistakes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { createIdentityFile, readIdentityFile } from '../../packages/operator/src/identity-file.ts'
import { createLocalSwarmServer } from '../../packages/swarm/src/node/server/local-server.ts'

it("a client follows its operator's renewal in place, and never becomes another operator", async () => {
  let address = ''
  await using server = await openManager({
    directory: tempDir(),
    listen: '127.0.0.1:0',
    operatorListen: '127.0.0.1:0',
    onEvent: (event) => {
      if (event.event === 'ready') address = event.operatorAddress!
    },
  })
  const issue = async (name: string) => {
    const file = join(tempDir(), 'identity')
    appendFileSync(file, (await server.operators.issue({ name, csr: await createIdentityFile(file) })).pem)
    return { ...readIdentityFile(file, Date.now()) }
  }
  const identity = await issue('alice')
  await using client = await connectManager({ address, identity })
  for (const name of ['alice', 'bob']) {
    Object.assign(identity, await issue(name))
    await client.tokens.create({ role: 'worker' })
  }
  const records = []
  for await (const record of server.audit()) records.push(record)
  const [renewal, first, , second] = records.slice(-4)
  const by = { name: 'alice', serial: renewal!.targets[0]!['serial'] }
  expect([first, second]).toMatchObject([{ by }, { by }])
})

it('externalRoot follows a renewal in place', async () => {
  const client = { ...worker.tls }
  const place = externalRoot({ urls: [URL_1], client })
  client.certificateChain = (await issueCertificate(ca, worker.csr, worker.grant, ports)).pem
  expect(place).toHaveProperty('settings.client.certificateChain', client.certificateChain)
})

describeKeptCommands('manager', async (rules) => {
  const options = { store: memoryStore(), listen: '127.0.0.1:0', unlockKey: createUnlockKey() }
  const opened = await openManager({ ...options, state: { rules } })
  return { commit: (command) => opened.commit('rules', command), [Symbol.asyncDispose]: opened.close }
})

it('a server of the node protocol sees a replaced authorizer, and a demoted peer', async () => {
  const [peer, trustBundle] = [{ ...manager.peer }, Buffer.from(root.pem)]
  const rules = { clock, sessions: createSessionRegistry({ random }), authorize: pass }
  const routes = createSwarmRoutes({} as never, rules)
  const server = createLocalSwarmServer('local', { routes, authorize: allowRoles('manager'), identify: () => peer })
  using link = server.openLink({ kind: 'identity', credentials: { ...peer, ...manager.tls, trustBundle } })
  rules.authorize = vi.fn(refuse)
  await expect(link.dispatcher.heartbeat({})).rejects.toThrow()
  expect(rules.authorize).toHaveBeenCalled()
  peer.role = 'worker'
  expect(server.recheck()).toHaveLength(1)
})
