import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { type EtcdClient, etcdStore } from 'leastwise/stores'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { closedAtEnd } from '../../blocks/machine/support.ts'
import { LACK_FOR_ETCD, startEtcd } from '../support/etcd-cluster.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer } from '../support/needs.ts'

const unlockKey = generateUnlockKey()

async function start(...flags: string[]) {
  const etcd = await startEtcd(flags)
  onTestFinished(etcd[Symbol.asyncDispose])
  return etcd
}

async function openServer(client: EtcdClient) {
  const shared = { store: etcdStore(client), unlockKey }
  const ca = closedAtEnd(await openCa(shared))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
  const names = async () => (await secrets.list()).map(({ name }) => name).toSorted()
  return { ca, tokens, secrets, names }
}

async function expectCause(call: Promise<unknown>, code: string, words: string): Promise<void> {
  const message: unknown = expect.stringContaining(words)
  await expect(call).rejects.toMatchObject({ code: 'STORE_FAILED', message, cause: { code } })
}

describePeer('the blocks on three members of etcd', LACK_FOR_ETCD, () => {
  it('name a wrong endpoint, each wrong certificate, and a missing right', async () => {
    const etcd = await start()
    const own = etcd.optionsOf().tls!
    const { pair, root } = etcd.strangers()
    const withTls = async (changed: object) =>
      await openServer(etcd.connect(undefined, { tls: { ...own, ...changed } }))
    const endpoints = [`https://127.0.0.1:${await freePort()}`]
    await Promise.all([
      expectCause(openServer(etcd.connect([], { endpoints })), 'ETCD_UNREACHABLE', 'check the endpoints'),
      // The relay to the members' network may lose etcd's alert. The guide's test has a direct connection.
      expect(withTls(pair)).rejects.toThrow("the client's certificate"),
      expectCause(withTls({ trustBundle: root }), 'ETCD_UNTRUSTED', 'the certificate of etcd is not trusted'),
      expectCause(withTls({ serverName: 'other.example' }), 'ETCD_UNTRUSTED', 'ERR_TLS_CERT_ALTNAME_INVALID'),
      expectCause(withTls({ privateKey: pair.privateKey }), 'ETCD_UNTRUSTED', 'cannot be used'),
      expectCause(withTls({ privateKey: 'tls/client.key' }), 'ETCD_UNTRUSTED', 'cannot be used'),
    ])

    for (const command of ['user add root --no-password', 'user grant-role root root', 'auth enable'])
      etcd.etcdctl(...command.split(' '))
    await expectCause(openServer(etcd.connect()), 'ETCD_REFUSED', 'denied the permission')
  })

  it('name a lost majority, and go on when it is back', async () => {
    const etcd = await start()
    const { secrets, names } = await openServer(etcd.connect())
    await secrets.put('before', 'value')
    await Promise.all([etcd.kill(0), etcd.kill(2)])
    await expectCause(secrets.put('during', 'value'), 'ETCD_UNREACHABLE', 'has no leader; check that a majority')
    for (const member of [0, 2] as const) etcd.start(member)
    await etcd.ready()
    await secrets.put('after', 'value')
    expect(await names()).toEqual(['after', 'before'])
  })

  it('leave a member that is cut off, behind one balanced address', async () => {
    const etcd = await start()
    const [firstPort, secondPort] = etcd.optionsOf().endpoints.map((endpoint) => Number(new URL(endpoint).port))
    let healthyPort = firstPort!
    const balancer = createServer((socket) => {
      pipeline(socket, connect(healthyPort, '127.0.0.1'), socket, () => undefined)
    })
    onTestFinished(() => void balancer.close())
    await once(balancer.listen(0, '127.0.0.1'), 'listening')
    const endpoints = [`https://127.0.0.1:${(balancer.address() as AddressInfo).port}`]
    const { secrets, names } = await openServer(etcd.connect([], { endpoints }))

    etcd.isolate(0)
    healthyPort = secondPort!
    await vi.waitFor(async () => await secrets.put('after', 'value'), { timeout: 40_000 })
    expect(await names()).toEqual(['after'])
  })

  it('leave no record of the previous key in the history, if a server ends before its compaction', async () => {
    const client = (await start()).connect()
    const call = { signal: new AbortController().signal }
    const allRecords = { key: '/leastwise-blocks/', end: '/leastwise-blocks0' }
    await (await openCa({ store: etcdStore(client), unlockKey })).close()
    const { revision } = await client.range(allRecords, call)

    const pair = [generateUnlockKey(), unlockKey]
    const withoutCompaction = { ...client, compact: async () => await Promise.resolve() }
    await (await openCa({ store: etcdStore(withoutCompaction), unlockKey: pair })).close()
    expect((await client.range({ ...allRecords, revision }, call)).kvs).not.toEqual([])
    await (await openCa({ store: etcdStore(client), unlockKey: pair })).close()
    await expect(client.range({ ...allRecords, revision }, call)).rejects.toThrowCode('ETCD_COMPACTED')
  })

  it('name a full etcd, deliver from it after a restart, and go on when it has room', async () => {
    const etcd = await start('--quota-backend-bytes=4000000')
    const ownStore = memoryStore()
    async function serve() {
      const blocks = await openServer(etcd.connect())
      const identity = closedAtEnd(await openIdentity({ store: ownStore, ca: blocks.ca }))
      const server = identity.serveHttps({ tokens: blocks.tokens, secrets: blocks.secrets })
      onTestFinished(() => void server.close())
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return { ...blocks, identity, url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` }
    }
    const before = await serve()
    const workerStore = memoryStore()
    const { token } = await before.tokens.create({ role: 'worker' })
    const joined = await openIdentity({ store: workerStore, url: before.url, token })
    await before.secrets.put('db', 'password')
    await before.secrets.grant({ taskId: 'api', nodeId: joined.nodeId, files: { password: 'db' } })
    for (const block of [joined, before.identity]) await block.close()

    const filler = etcdStore(etcd.connect(), { prefix: '/filler/' })
    const fill = async () => {
      for (let index = 0; index < 1000; index += 1) await filler.append('a', index, randomBytes(200_000))
    }
    await expect(fill()).rejects.toThrowCode('ETCD_FULL')
    await expectCause(before.secrets.put('refused', 'value'), 'ETCD_FULL', 'etcd is full')

    const after = await serve()
    const identity = closedAtEnd(await openIdentity({ store: workerStore, url: after.url }))
    const stop = new AbortController()
    const run = async () => stop.abort('delivered')
    await receiveSecrets({ identity, run, signal: stop.signal })
    expect(stop.signal.reason).toBe('delivered')

    etcd.etcdctl('del', '--prefix', '/filler/')
    etcd.makeRoom()
    await after.secrets.put('later', 'value')
    expect(await before.names()).toEqual(['db', 'later'])
  })

  it('lose no confirmed change, and admit one node for each token, with 20 killed leaders', async () => {
    const etcd = await start()
    const servers = await Promise.all([openServer(etcd.connect([0, 1, 2])), openServer(etcd.connect([2, 1, 0]))])
    const confirmed: string[] = []
    const admissions: number[] = []
    let failedCalls = 0
    let isOver = false
    const noteFailure = (error: unknown): null => {
      expect(error).toMatchObject({ code: 'STORE_FAILED' })
      failedCalls += 1
      return null
    }
    async function putSecrets({ secrets }: (typeof servers)[number]) {
      while (!isOver) {
        const name = randomBytes(8).toString('hex')
        await secrets.put(name, 'value').then(() => confirmed.push(name), noteFailure)
        await pause(30)
      }
    }
    async function raceForTokens() {
      while (!isOver) {
        const created = await servers[0].tokens.create({ role: 'worker' }).catch(noteFailure)
        if (created === null) continue
        const redeem = async ({ tokens }: (typeof servers)[number]) =>
          await tokens.redeem(created.token).then(
            () => 'admitted',
            (error: unknown) => (error as { code: string }).code,
          )
        const outcomes = await Promise.all(servers.map(redeem))
        // A failed call may have used the token up.
        if (outcomes.includes('STORE_FAILED')) failedCalls += 1
        else expect(outcomes.toSorted()).toEqual(['TOKEN_EXHAUSTED', 'admitted'])
        admissions.push(outcomes.filter((outcome) => outcome === 'admitted').length)
        await pause(30)
      }
    }
    async function killLeaders() {
      for (let round = 0; round < 20; round += 1) {
        const leader = await etcd.leader()
        await pause(randomInt(300, 600))
        await etcd.kill(leader)
        for (const count = confirmed.length + 4; confirmed.length < count;) await pause(50)
        etcd.start(leader)
        await etcd.ready()
      }
    }
    await Promise.all([killLeaders().finally(() => (isOver = true)), raceForTokens(), ...servers.map(putSecrets)])

    console.log(`etcd: ${confirmed.length} confirmed puts, ${admissions.length} tokens, ${failedCalls} failed calls`)
    expect(Math.max(...admissions)).toBe(1)
    expect(await (await openServer(etcd.connect())).names()).toEqual(expect.arrayContaining(confirmed))
  }, 600_000)
})
