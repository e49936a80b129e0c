// `openService`, and the files that a worker keeps for it.
import { createPrivateKey } from 'node:crypto'
import { copyFileSync, cpSync, readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { generateUnlockKey, memoryStore, openCa, openIdentity, openService } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import * as undici from 'undici'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { filesBelow } from '../../../support/files-below.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'
import { listen, wrong } from '../support.ts'
import {
  call,
  filesOf,
  leafOf,
  openReplica,
  openStream,
  openWorker,
  type Replica,
  serveAs,
  serviceOf,
} from './support.ts'

const FAILED = /^failed /
const BILLING = { service: 'billing' }

describe('openService', requires('tmpfs'), () => {
  it('tells services and zones apart, as a server and as a client', async () => {
    const replica = await openReplica()
    const [pay, staging, zoneless] = [
      await openWorker(replica),
      await openWorker(replica, 'staging'),
      await openWorker(replica, null),
    ]
    const url = await serveAs(await serviceOf(await pay.start('billing')), { service: 'web', zone: 'pay' })
    const web = await serviceOf(await pay.start('web'))
    expect(web.name).toBe('web')
    const answer = await call(url, web.clientOptions({ service: 'billing', zone: 'pay' }))
    expect(JSON.parse(answer)).toEqual({ service: 'web', zone: 'pay', nodeId: pay.nodeId })

    const blog = await serviceOf(await pay.start('blog'))
    expect(await call(url, blog.clientOptions(BILLING))).toBe('PEER_WRONG_SPIFFE_ID')
    for (const worker of [staging, zoneless]) {
      const twin = await serviceOf(await worker.start('web', { taskId: worker.nodeId }))
      expect(await call(url, twin.clientOptions(BILLING))).toBe('PEER_WRONG_ZONE')
    }

    // The connection of the first call is still open, and must not serve these.
    expect(await call(url, web.clientOptions({ service: 'ledger' }))).toBe('failed ERR_TLS_CERT_ALTNAME_INVALID')
    expect(await call(url, web.clientOptions({ ...BILLING, zone: 'staging' }))).toBe('failed PEER_WRONG_ZONE')
    const fetchFrom = async (zone: string) =>
      await undici.fetch(url, { dispatcher: web.dispatcher(undici, { ...BILLING, zone }) })
    expect(await (await fetchFrom('pay')).text()).toBe(answer)
    await expect(fetchFrom('staging')).rejects.toMatchObject({ cause: { code: 'PEER_WRONG_ZONE' } })
  })

  it('refuses each lost or misplaced limit, and each call after close', async () => {
    const task = await (await openWorker(await openReplica())).start('billing')
    const service = await serviceOf(task)
    for (const wanted of [undefined, {}, 'web', { zone: 'pay' }, { ...BILLING, zone: undefined }, { role: 'worker' }]) {
      expect(() => service.clientOptions(wrong(wanted))).toThrow(TypeError)
      expect(() => service.dispatcher(undici, wrong(wanted))).toThrow(TypeError)
      expect(() => service.peerOf({}, wrong(wanted))).toThrow(/^service\.peerOf(?!: give a request)/)
    }
    expect(() => service.clientOptions({ service: 'swarm-manager' })).toThrow(/are reserved$/)
    expect(() => service.peerOf({}, { service: 'Web' })).toThrow(/begin with a letter/)
    for (const argument of [BILLING, {}, undefined])
      expect(() => void Reflect.apply(service.serverOptions, service, [argument])).toThrow(TypeError)

    const url = await serveAs(service)
    const asCopy = { ...filesOf(task), servername: 'billing' }
    const isCut = await openStream(url, asCopy)
    const login = service.tls()
    await service.close()
    await until('the cut of the stream', isCut)
    expect(await call(url, asCopy)).toMatch(FAILED)
    expect(String(login.key)).toBe('')
    const { serverOptions, clientOptions, dispatcher, peerOf, tls } = service
    for (const use of [
      serverOptions,
      tls,
      () => clientOptions(BILLING),
      () => dispatcher(undici, BILLING),
      () => peerOf({}),
    ])
      expect(use).toThrowCode('ALREADY_CLOSED')
  })

  it('finds its directory in the environment, and names what a directory lacks', async () => {
    const task = await (await openWorker(await openReplica())).start('billing')
    onTestFinished(() => void vi.unstubAllEnvs())
    vi.stubEnv('LEASTWISE_SECRETS_DIR', undefined)
    await expect(openService()).rejects.toThrow(TypeError)
    vi.stubEnv('LEASTWISE_SECRETS_DIR', task.directory)
    await expect(openService({ directory: wrong(undefined) })).rejects.toThrow(TypeError)
    await using service = await openService()
    expect(service.name).toBe('billing')

    const directory = tempDir()
    await expect(openService({ directory })).rejects.toThrowCode('NODE_HAS_NO_SERVICE')
    for (const name of ['service-ca.pem', 'service-evictions'])
      copyFileSync(join(task.directory, name), join(directory, name))
    writeFileSync(join(directory, 'service.pem'), filesOf(task).key + filesOf(task).ca)
    await expect(openService({ directory })).rejects.toThrowCode('PEER_SUBJECT_INVALID')
  })

  it('follows each renewal, and says when its certificate has expired', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    const url = await serveAs(await serviceOf(await worker.start('billing')))
    const task = await worker.start('web', { serviceLifetimeMs: 10_000 })
    const web = await serviceOf(task)
    const login = web.tls()
    const keys = new Set<string>()
    await until('three renewals', () => keys.add(login.key.toString()).size === 4)
    expect(await call(url, web.clientOptions(BILLING))).toContain('"web"')

    await replica.secrets.release('web')
    await until('the expiry', async () => (await call(url, web.clientOptions(BILLING))) === 'failed IDENTITY_EXPIRED')
  })

  it("cuts and refuses an evicted worker's services in both directions, and no others", async () => {
    const first = await openReplica()
    const second = await openReplica(first.storage)
    const [honest, stolen] = [await openWorker(first), await openWorker(second)]
    const billing = await serviceOf(await honest.start('billing'))
    const web = await serviceOf(await honest.start('web'))
    const copy = { ...filesOf(await stolen.start('web', { taskId: 'web-2' })), servername: 'billing' }
    const url = await serveAs(billing)
    const thiefUrl = await listen(createServer(copy, (_request, response) => response.write('open')))
    const cuts = [await openStream(url, copy), await openStream(thiefUrl, billing.clientOptions({ service: 'web' }))]
    const isHonestCut = await openStream(url, web.clientOptions(BILLING))

    await second.ca.evict(stolen.nodeId)
    await until('the cut of both streams', () => cuts.every((isCut) => isCut()))
    expect(await call(url, copy)).toMatch(FAILED)
    expect(await call(thiefUrl, billing.clientOptions({ service: 'web' }))).toBe('failed PEER_EVICTED')
    expect(isHonestCut()).toBe(false)
  })

  it('refuses a worker whose eviction a restore has lost', async () => {
    const [folder, unlockKey] = [tempDir(), generateUnlockKey()]
    /** Opens a server whose identity remembers evictions, and runs `use` with it. */
    async function withServer<Result>(name: string, use: (replica: Replica) => Promise<Result>): Promise<Result> {
      const storage = { directory: join(folder, name), unlockKey }
      await using ca = await openCa(storage)
      await using tokens = await openJoinTokens({ ...storage, trustBundle: () => ca.trustBundle })
      await using secrets = await openSecrets({ ...storage, ca })
      await using identity = await openIdentity({ directory: join(folder, 'home'), ca })
      return await use({ ca, tokens, secrets, url: await listen(identity.serveHttps({ tokens, secrets })) } as Replica)
    }
    const { nodeId, copy } = await withServer('live', async (replica) => {
      const stolen = await openWorker(replica)
      return { nodeId: stolen.nodeId, copy: { ...filesOf(await stolen.start('web')), servername: 'billing' } }
    })
    cpSync(join(folder, 'live'), join(folder, 'backup'), { recursive: true })
    await withServer('live', async ({ ca }) => await ca.evict(nodeId))

    await withServer('backup', async (replica) => {
      const worker = await openWorker(replica, 'pay', { store: memoryStore() })
      const url = await serveAs(await serviceOf(await worker.start('billing')))
      expect(await call(url, copy)).toMatch(FAILED)
      const honestCopy = filesOf(await worker.start('web', { taskId: 'web-2' }))
      expect(await call(url, { ...honestCopy, servername: 'billing' })).toContain('"web"')
    })
  })
})

describe('the key of a service', requires('tmpfs'), () => {
  it("is in no request, no file of the worker's directory, no event and no log of the service", async () => {
    const replica = await openReplica()
    const received: Buffer[] = []
    replica.server.on('secureConnection', (socket) => socket.on('data', (bytes: Buffer) => received.push(bytes)))
    const directory = tempDir()
    const worker = await openWorker(replica, 'pay', { directory })
    const task = await worker.start('web')
    const service = await serviceOf(task)
    const { key } = filesOf(task)
    const { serialNumber } = leafOf(task)
    const logs = inspect([service, service.serverOptions(), service.tls(), service.clientOptions(BILLING)], {
      depth: 6,
    })
    await worker.identity.renewNow()
    await until('a renewal', () => leafOf(task).serialNumber !== serialNumber)

    const stored = filesBelow(directory).map(({ bytes }) => bytes)
    const haystack = Buffer.concat([...received, ...stored, Buffer.from(logs + JSON.stringify(replica.events))])
    expect(haystack.includes('/.leastwise/v1/service')).toBe(true)
    expect(readdirSync(directory)).toContain('identity.key')
    for (const pem of [key, filesOf(task).key]) {
      const { d = '' } = createPrivateKey(pem).export({ format: 'jwk' })
      const pemPart = pem.split('\n')[2]!.slice(0, 24)
      for (const needle of [pemPart, d, Buffer.from(d, 'base64url')]) expect(haystack.includes(needle)).toBe(false)
    }
  })
})
