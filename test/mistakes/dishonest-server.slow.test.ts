// A manager without the CA changes its responses. No lie may outlast its eviction.
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { json } from 'node:stream/consumers'
import { IDENTITY_LINK, type IdentityLink } from '@leastwise/protocol/links/block-links.ts'
import { parseCertificate } from 'leastwise/identity'
import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { completeSet } from 'leastwise/secrets'
import { receiveSecrets } from 'leastwise/secrets/node'
import { expect, it, vi } from 'vitest'
import { createEndReports } from '../../blocks/worker/src/tasks/runs/ended-tasks.ts'
import { closeLater, listen, openHonestServer, WRONG_VALUES } from './support/dishonest.ts'

type Lie = (request: { csr: string }, response: ServerResponse) => object | Promise<object>

const HUGE = 'a'.repeat(17_000)
const ignore = () => undefined
const switchProtocol: Lie = (_, response) => {
  response.writeHead(101, { connection: 'upgrade', upgrade: 'other' })
  return {}
}

/** A worker has the task `true`. The first of its two addresses is that of the liar. */
async function openScene() {
  const [clock, memory] = [createManualClock(), memoryStore()]
  const store = { ...memory, append: vi.fn(memory.append) }
  const fillStore = () => store.append.mockRejectedValue(new Error('the store is full'))
  const honest = await openHonestServer({ clock })
  const { ca, secrets } = honest
  const sign = async (csr: string) => await ca.sign(csr, { nodeId: 'e'.repeat(25), role: 'manager' })
  const liar = closeLater(
    await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign }),
  )
  const joined = await honest.join('web', store)
  await joined.close()
  await secrets.put('db', 'old')
  await secrets.grant({ taskId: 'true', nodeId: joined.nodeId, files: { db: 'db' } })
  const answer = JSON.parse(await secrets.assignments(joined, '')) as { set: string }
  const lies: Record<string, Lie> = {}
  const server = createServer(liar.serverOptions(), (request, response) => {
    const route = request.url?.split('/').at(-1) ?? ''
    void json(request).then(async (body) => {
      response.end(JSON.stringify({ ...answer, ...(await lies[route]?.(body as { csr: string }, response)) }))
    }, ignore)
  })
  const url = await listen(server)
  const open = async (urls = [url, honest.url]) =>
    closeLater(await openIdentity({ store, clock, url: urls, onRenewalFailed: ignore }))
  const evict = async ({ staysOnline = false } = {}) => {
    await ca.evict(liar.nodeId)
    if (!staysOnline) server.close().closeAllConnections()
  }
  const advanceUntil = async (read: () => unknown, wanted: unknown) =>
    await vi.waitFor(
      async () => {
        await clock.advance(2000)
        expect(read()).toEqual(wanted)
      },
      { timeout: 30_000, interval: 20 },
    )
  const started: string[] = []
  const work = async () => {
    const [tasks, stop] = [new Map<string, string>(), new AbortController()]
    const ended = receiveSecrets({
      ...{ identity: await open(), clock, signal: stop.signal, stopGraceMs: 0, onError: ignore },
      run: async ({ taskId, directory, signal }) => {
        started.push(taskId)
        tasks.set(taskId, directory)
        await once(signal, 'abort')
        tasks.delete(taskId)
      },
    })
    closeLater({ close: async () => await Promise.all([ended, Promise.resolve().then(() => stop.abort())]) })
    return () => [...tasks].map(([taskId, directory]) => `${taskId} ${readFileSync(`${directory}/db`, 'utf8')}`)
  }
  const forgedSet = answer.set.replace('"true"', '"forged"').replace(/("task":\{"id":")./, '$1z')
  return {
    honest,
    clock,
    fillStore,
    url,
    lies,
    trueSet: answer.set,
    forgedSet,
    started,
    open,
    evict,
    advanceUntil,
    work,
  }
}

it.each([
  ['the true tag', {}],
  ['a huge tag', { tag: HUGE, held: undefined }],
  ['a huge mark', { held: HUGE }],
])('a forged task with %s ends at the eviction', async (_, fields) => {
  const { lies, forgedSet, work, evict, advanceUntil } = await openScene()
  lies['secrets'] = () => ({ set: forgedSet, ...fields })
  const tasks = await work()
  await expect.poll(tasks, { timeout: 30_000 }).toEqual(['forged old'])
  await evict()
  await advanceUntil(tasks, ['true old'])
})

it('an evicted server that withholds the lists loses its worker after a day', async () => {
  const { lies, clock, forgedSet, work, evict, advanceUntil } = await openScene()
  lies['secrets'] = () => ({ set: forgedSet })
  const tasks = await work()
  await expect.poll(tasks, { timeout: 30_000 }).toEqual(['forged old'])
  await evict({ staysOnline: true })
  await clock.advance(86_400_000)
  await advanceUntil(tasks, ['true old'])
})

it('a server that lets a poll time out during each request for a list loses its worker too', async () => {
  const { lies, clock, open, evict, advanceUntil } = await openScene()
  await evict({ staysOnline: true })
  await clock.advance(90_000_000)
  const opening = open().then((worker) => Reflect.get(worker, IDENTITY_LINK) as IdentityLink)
  lies['evictions'] = async () => {
    const deadline = new AbortController()
    lies['secrets'] = async () => await new Promise(() => deadline.abort())
    await (await opening).askSecrets!({}, deadline.signal).catch(ignore)
    return { evictions: undefined }
  }
  await advanceUntil((await opening).countEvictedServers, 1)
})

it('a forged task with the id of a true grant ends at the eviction', async () => {
  const { lies, trueSet, work, evict, advanceUntil } = await openScene()
  lies['secrets'] = () => ({ set: trueSet.replace('"true"', '"forged"') })
  const tasks = await work()
  await expect.poll(tasks, { timeout: 30_000 }).toEqual(['forged old'])
  await evict()
  await advanceUntil(() => tasks().includes('forged old'), false)
  await advanceUntil(tasks, ['true old'])
})

it('the eviction of a server that has not lied restarts no task', async () => {
  const { honest, started, work, evict, advanceUntil } = await openScene()
  const tasks = await work()
  await expect.poll(tasks, { timeout: 30_000 }).toEqual(['true old'])
  await evict()
  for (const value of ['new', 'newer']) {
    await honest.secrets.put('db', value)
    await advanceUntil(tasks, [`true ${value}`])
  }
  expect(started).toEqual(['true'])
})

it('a new value replaces one with the highest version', async () => {
  const { lies, honest, forgedSet, work, evict, advanceUntil } = await openScene()
  lies['secrets'] = () => ({ set: forgedSet.replace(/(?<="valueVersion":)\d+/, String(Number.MAX_SAFE_INTEGER)) })
  const tasks = await work()
  await expect.poll(tasks, { timeout: 30_000 }).toEqual(['forged old'])
  await evict()
  await advanceUntil(tasks, ['true old'])
  await honest.secrets.put('db', 'new')
  await advanceUntil(tasks, ['true new'])
})

it.each<[string, Lie, boolean]>([
  ['a true list', () => ({}), false],
  ['a huge mark', () => ({ held: HUGE }), false],
  ['a full store', () => ({}), true],
])('a wrong host certificate beside %s is replaced at the eviction', async (_, lie, isFull) => {
  const { lies, fillStore, open, evict, advanceUntil } = await openScene()
  const { ca } = await openHonestServer()
  lies['evictions'] = lie
  lies['host'] = async ({ csr }) => ({ certificate: await ca.signHost(csr, { hosts: ['forged.internal'] }) })
  const names: unknown[] = []
  await (await open()).watchHostCertificate(({ cert }) => names.push(new X509Certificate(cert).subjectAltName))
  if (isFull) fillStore()
  await evict()
  await advanceUntil(() => names.at(-1), 'DNS:web.internal')
})

it('the status 101 fails a request, and blocks no close', async () => {
  const { lies, honest, url, open } = await openScene()
  Object.assign(lies, { evictions: switchProtocol, renew: switchProtocol, trust: switchProtocol })
  const worker = await open([url])
  await expect(worker.renewNow()).rejects.toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  await worker.close()

  const token = await honest.invite('web')
  expect(closeLater(await openIdentity({ store: memoryStore(), url: [url, honest.url], token })).zone).toBe('web')
})

it('no wrong response to a renewal damages the stored identity', async () => {
  const { lies, honest, url, open } = await openScene()
  const worker = await open([url])
  const { certificate, nodeId } = worker
  const root = parseCertificate(honest.ca.trustBundle)
  const endOfKey = Buffer.from(root.der).indexOf(root.publicKey) + root.publicKey.length - 1
  const offCurve = parseCertificate(root.der.map((byte, at) => (at === endOfKey ? byte ^ 1 : byte))).pem
  const sign = async (csr: string, id: string) => await honest.ca.sign(csr, { nodeId: id, role: 'worker' })
  const all: Lie[] = [
    ...[...WRONG_VALUES, root.pem, certificate].map((value) => () => ({ certificate: value })),
    ...WRONG_VALUES.map(
      (code): Lie =>
        (_, response) => ({ code, status: response.writeHead(403).statusCode }),
    ),
    async ({ csr }) => ({ certificate: await sign(csr, 'o'.repeat(25)) }),
    async ({ csr }) => ({ certificate: (await sign(csr, nodeId)) + offCurve }),
  ]
  for (const lie of all) {
    lies['renew'] = lie
    await expect(worker.renewNow()).rejects.toMatchObject({ name: 'IdentityError' })
  }
  await worker.close()
  expect((await open([url])).certificate).toBe(certificate)
})

it('long ids of blocked grants do not fill a poll', () => {
  const reports = createEndReports(async () => await Promise.resolve('{}'), createManualClock(), ignore)
  const tasks = ['a'.repeat(128), 'b'].map((id) => ({ id, taskId: id, nodeId: 'n', secretIds: [], references: [] }))
  reports.follow(completeSet({ secrets: [], tasks }))
  for (const { id } of tasks) reports.add(id, 'blocked')
  expect(reports.nextBlocked()).toEqual(['b'])
})
