// Makes each `open…` call in the working directory, once with success and once with a failure. It prints what each has
// left, as JSON. The argument names a manager of another process, so that its end cannot hide an open connection.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { resolve } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { openStreamLink, openTunnel } from '@leastwise/swarm/node/internal'
import { createUnlockKey, openJournal, openManager, openNode, restoreManager } from 'leastwise'
import { openAgent, openDialedAgent } from 'leastwise/agent'
import { openCa, openIdentity, openService } from 'leastwise/identity/node'
import { openEvictionFile, openKeyFile, systemClock, systemRandom } from 'leastwise/identity/node/parts'
import { connectManager } from 'leastwise/operator'
import * as raftlog from 'leastwise/raftlog/node'
import { createMemberKey, memoryEtcd } from 'leastwise/raftlog-etcd'
import { createEtcdLog, openEtcdLog } from 'leastwise/raftlog-etcd/node'
import { memoryStore, openSecrets } from 'leastwise/secrets/node'
import { openManagerLink } from 'leastwise/swarm/node'
import { createTestbed } from 'leastwise/testing'
import { openJoinTokens } from 'leastwise/tokens/node'
import { createAgeKey, createPublisher, directorySource, openPublisher, openWorkCheck } from 'leastwise/trust/node'
import { Server } from 'socket.io'
import { io } from 'socket.io-client'
import { findKeptObjects, findLeftovers } from './leftovers.mjs'
import { writeServiceFiles } from './service-files.mjs'

const { address, url, directory: managerDirectory, token, foreignToken, trustBundle } = JSON.parse(process.argv[2])
const [unlockKey, wrongKey] = [createUnlockKey(), createUnlockKey()]
const [host, port] = address.split(':')
const dial = () => connect(Number(port), host)
const joining = { managers: [address], token }
const clusterId = 'c'.repeat(25)
const ca = await openCa({ directory: 'outer-ca' })
const server = createServer()
await once(server.listen(0, '127.0.0.1'), 'listening')
const origin = `http://127.0.0.1:${server.address().port}`
mkdirSync('open-to-all')
chmodSync('open-to-all', 0o777)
await writeServiceFiles('service')

const signer = await createPublisher({ directory: 'outer-trust', wrapper: clearWrapper })
await signer.createZone({ zone: 'pay', rescue: (await createAgeKey()).recipient })
const readerKey = await signer.addReader({ zone: 'pay', name: 'pool' })
const signedWork = { command: ['/bin/true'] }
await signer.sign({ job: { ...signedWork, zone: 'pay' } })
const workCheck = { readerKey, directory: 'work-check', source: directorySource(resolve('outer-trust/public')) }

/** Opens, uses and closes. */
async function cycle(opening, use = () => undefined) {
  const opened = await opening
  await use(opened)
  await (opened.close ?? opened[Symbol.asyncDispose] ?? opened[Symbol.dispose]).call(opened)
  return opened
}

const fails = async (opening, code) => await assert.rejects(opening, { code })
const addSecret = async (manager) => await manager.secrets.create({ name: 'db', value: 'heron-on-a-post' })
const useAgent = async (agent) => {
  await agent.secrets.env()
  await agent.http.headers({ method: 'GET', url: origin })
  agent.tls.agent({ role: 'worker' })
  agent.run('echo', () => undefined)
}

/** The cases of a call that has its state in a directory or a store, and a lock. */
const withStorage = (call, open, use, code) =>
  Object.fromEntries(
    Object.entries({ directory: call, store: memoryStore() }).flatMap(([kind, place]) => [
      [`${call} with a ${kind}`, () => cycle(open({ [kind]: place, unlockKey }), use)],
      [`${call} with a ${kind} again`, () => cycle(open({ [kind]: place, unlockKey }))],
      [`${call} with a ${kind} fails`, () => assert.rejects(open({ [kind]: place, unlockKey: wrongKey }), code)],
    ]),
  )

const isWrongKey = { code: /WRONG/ }
const sum = { initial: 0, evolve: (total, amount) => total + amount }
const append = async (journal) => await journal.append(5)
const sign = async (csr) => await ca.sign(csr, { nodeId: 'n'.repeat(25), role: 'worker' })
const log = { directory: 'log', clusterId, logId: 'log', keys: raftlog.fileKeyStore('keys'), wrapper: clearWrapper }
const etcdLog = {
  etcd: memoryEtcd({ clock: systemClock }).connect(),
  clusterId,
  logId: 'log',
  member: { id: 'a', key: createMemberKey(systemRandom) },
}
const bundle = { kind: 'bundle', trustBundle: Buffer.from(trustBundle) }
const askRoot = async (link) => await link.ca.getRootCACertificate({})
const managerStore = memoryStore()

const CASES = {
  openManager: ({ signal }) =>
    cycle(
      openManager({ directory: 'm', unlockKey, listen: '127.0.0.1:0', operatorListen: '127.0.0.1:0', signal }),
      async (manager) => {
        await addSecret(manager)
        await manager.backup('backup')
        await manager.root.rotate()
      },
    ),
  'openManager on a server of the host': ({ signal, watch }) => {
    watch('the server', server)
    return cycle(openManager({ directory: 'm', unlockKey, url: `${origin}/fleet`, signal }), async (manager) => {
      manager.http.attach(server)
      const { token: own } = await manager.tokens.create({ role: 'worker' })
      await cycle(openAgent({ directory: 'a0', managers: [manager.address], token: own, signal }))
    })
  },
  'openManager fails at its key': ({ signal }) =>
    assert.rejects(openManager({ directory: 'm', unlockKey: wrongKey, listen: 'none', signal }), isWrongKey),
  'openManager fails at its port': ({ signal }) =>
    fails(openManager({ directory: 'm', unlockKey, listen: address, signal }), 'ADDRESS_IN_USE'),
  'openManager fails at its lock': ({ signal }) =>
    fails(openManager({ directory: managerDirectory, listen: 'none', signal }), 'ALREADY_RUNNING'),
  'openManager with a store': ({ signal }) =>
    cycle(openManager({ store: managerStore, unlockKey, listen: '127.0.0.1:0', signal }), addSecret),
  'openManager with a store fails': ({ signal }) =>
    assert.rejects(openManager({ store: managerStore, unlockKey: wrongKey, listen: 'none', signal }), isWrongKey),
  restoreManager: async ({ signal }) => {
    await restoreManager({ file: 'backup', unlockKey, directory: 'restored', signal })
    await restoreManager({ file: 'backup', unlockKey, store: memoryStore(), signal })
  },
  'restoreManager fails': ({ signal }) =>
    assert.rejects(restoreManager({ file: 'backup', unlockKey: wrongKey, directory: 'r2', signal }), isWrongKey),
  connectManager: ({ signal }) =>
    cycle(connectManager({ directory: managerDirectory, signal }), async (client) => await client.nodes.list()),
  'connectManager fails': ({ signal }) => fails(connectManager({ directory: 'm', signal }), 'MANAGER_NOT_RUNNING'),

  openAgent: ({ signal }) => cycle(openAgent({ directory: 'a1', ...joining, signal }), useAgent),
  'openAgent again': ({ signal }) => cycle(openAgent({ directory: 'a1', ...joining, signal }), useAgent),
  'openAgent with a URL': ({ signal }) =>
    cycle(openAgent({ directory: 'a2', managers: [url], token, signal }), useAgent),
  'openAgent with a stream': ({ signal }) =>
    cycle(openAgent({ directory: 'a3', connect: dial, token, signal }), useAgent),
  'openAgent with multiProcess': ({ signal }) => {
    const options = { directory: 'a4', ...joining, multiProcess: true, signal }
    return cycle(openAgent(options), async () => await cycle(openAgent(options), useAgent))
  },
  'openAgent that leaves': ({ signal }) =>
    cycle(openAgent({ directory: 'a5', ...joining, signal }), async (agent) => await agent.leave()),
  'openAgent fails at its options': ({ signal }) =>
    assert.rejects(openAgent({ directory: 'a6', managers: [address], token, join: { rule: 'r' }, signal })),
  'openAgent fails at its token': ({ signal }) =>
    fails(openAgent({ directory: 'a6', ...joining, token: foreignToken, signal }), 'CA_DIGEST_MISMATCH'),
  'openAgent fails at its key file': ({ signal }) => {
    writeFileSync('a2/node.key', 'damaged')
    return fails(openAgent({ directory: 'a2', ...joining, multiProcess: true, signal }), 'KEY_FILE_MALFORMED')
  },
  openNode: ({ signal }) =>
    cycle(openNode({ directory: 'n1', ...joining, signal }), async (node) => {
      await useAgent(node)
      await cycle(connectManager({ directory: managerDirectory }), async ({ tasks }) => {
        for (const work of [{ command: ['/bin/echo', 'done'] }, { handler: 'echo' }])
          await tasks.ended((await tasks.create({ nodeId: node.id, ...work }, { readyWithinMs: 60_000 })).id)
      })
    }),
  'openNode fails': ({ signal }) => fails(openNode({ directory: 'n2', managers: [address], signal }), 'TOKEN_NEEDED'),
  openDialedAgent: async ({ signal }) => {
    const sockets = new Server(createServer())
    await once(sockets.httpServer.listen(0, '127.0.0.1'), 'listening')
    const client = io(`http://127.0.0.1:${sockets.httpServer.address().port}`, { transports: ['websocket'] })
    const connected = once(sockets, 'connection')
    const manager = await openManager({ directory: 'dialer', listen: 'none', signal })
    manager.acceptSocket(client, { labels: { at: 'here' } })
    const { token: own } = await manager.tokens.create({ role: 'worker', labels: { at: 'here' } })
    const dialed = await cycle(openDialedAgent({ directory: 'd1' }), async ({ join }) =>
      join((await connected)[0], own),
    )
    await manager.close()
    client.close()
    await sockets.close()
    return dialed
  },
  'openDialedAgent fails': () => fails(openDialedAgent({ directory: 'a2' }), 'KEY_FILE_MALFORMED'),
  createTestbed: ({ signal }) =>
    cycle(createTestbed(), async (testbed) => {
      const manager = await testbed.openManager({ directory: 'm', listen: '10.0.0.1:4242', signal })
      const { token: own } = await manager.tokens.create({ role: 'worker' })
      await testbed.openAgent({ directory: 'a', managers: [manager.address], token: own, signal })
    }),

  ...withStorage('openJournal', (place) => openJournal({ ...sum, ...place }), append, isWrongKey),
  ...withStorage('openJournal of raftlog', (place) => raftlog.openJournal({ ...sum, ...place }), append, isWrongKey),
  ...withStorage('openCa', openCa, (opened) => opened.evictions(), isWrongKey),
  ...withStorage(
    'openIdentity',
    (place) => openIdentity({ ...place, ca }),
    (me) => me.renewNow(),
    isWrongKey,
  ),
  ...withStorage(
    'openIdentity of a machine',
    (place) => openIdentity({ ...place, trustBundle: ca.trustBundle, join: sign, renew: sign }),
    async (me) => await me.updateEvictions(await ca.evictions()),
    isWrongKey,
  ),
  ...withStorage(
    'openJoinTokens',
    (place) => openJoinTokens({ ...place, trustBundle: ca.trustBundle }),
    (tokens) => tokens.create({ role: 'worker' }),
    isWrongKey,
  ),
  ...withStorage(
    'openSecrets',
    (place) => openSecrets({ ...place, ca }),
    (secrets) => secrets.put('db', 'first').then(() => secrets.put('db', 'second')),
    isWrongKey,
  ),
  openService: () =>
    cycle(openService({ directory: 'service' }), (service) => {
      service.serverOptions()
      service.clientOptions({ service: 'billing' })
    }),
  'openService fails': () => fails(openService({ directory: 'outer-ca' }), 'NODE_HAS_NO_SERVICE'),
  openRaftStorage: () => cycle(raftlog.openRaftStorage({ directory: 'raft', unlockKey })),
  'openRaftStorage fails': () =>
    assert.rejects(raftlog.openRaftStorage({ directory: 'raft', unlockKey: wrongKey }), isWrongKey),
  openLog: async () => {
    await cycle(raftlog.createLog(log), (created) => created.append([Buffer.from('entry')]))
    return await cycle(raftlog.openLog(log), (opened) => opened.entry(1n))
  },
  'openLog fails': () => assert.rejects(raftlog.openLog({ ...log, logId: 'other' }), { name: 'RaftLogError' }),
  openEtcdLog: async ({ signal }) => {
    await cycle(createEtcdLog(etcdLog, { signal }))
    return await cycle(openEtcdLog(etcdLog, { signal }))
  },
  'openEtcdLog fails': ({ signal }) =>
    assert.rejects(openEtcdLog({ ...etcdLog, logId: 'other' }, { signal }), { name: 'RaftLogError' }),
  openKeyFile: () => cycle(openKeyFile('a1/node.key'), (file) => file.load(clearWrapper)),
  'openKeyFile fails': () => fails(openKeyFile('open-to-all/node.key'), 'KEY_FILE_UNSAFE'),
  openEvictionFile: () => cycle(openEvictionFile('evictions', { clusterId }), (file) => file.load()),
  'openEvictionFile fails': () => {
    mkdirSync('.stuck.tmp-0')
    return fails(openEvictionFile('stuck', { clusterId }), 'EVICTION_FILE_FAILED')
  },
  openPublisher: async () => {
    await createPublisher({ directory: 'trust', wrapper: clearWrapper })
    const publisher = await openPublisher({ directory: 'trust', wrapper: clearWrapper })
    await publisher.renew()
    return publisher
  },
  openWorkCheck: () => cycle(openWorkCheck(workCheck), (opened) => opened.check(signedWork)),
  'openWorkCheck fails': () => fails(openWorkCheck({ ...workCheck, readerKey: 'no key' }), 'READER_KEY_INVALID'),
  openManagerLink: () => cycle(openManagerLink(address, bundle), askRoot),
  openStreamLink: () => cycle(openStreamLink(dial, bundle), askRoot),
  openTunnel: async () => {
    const tunnel = openTunnel(url, 'nodes')
    await once(tunnel.destroy(), 'close')
    return tunnel
  },
}

const left = []
for (const [name, use] of Object.entries(CASES))
  for (const line of await findLeftovers(name, use).catch((error) => [error.stack])) left.push(`${name}: ${line}`)
for (const name of await findKeptObjects()) left.push(`${name}: the closed object`)
console.log(JSON.stringify({ cases: Object.keys(CASES), left }))
await ca.close()
server.close()
