// A restore has lost an eviction that the server has noted. Its workers refuse that node too.
import { writeFileSync } from 'node:fs'
import { type Identity, memoryStore, openIdentity } from 'leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { trackNamedLosses } from '../../../blocks/machine/src/identity/evictions/named-losses.ts'
import { noEvictions } from '../../../blocks/membership/src/eviction/eviction-view.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { closedAtEnd, listen } from '../machine/support.ts'
import { call, openServer, send, watchWarnings } from './support.ts'

/** Starts a second server whose `identity.evicted` has one of two workers, and the server's own id. */
async function openWithLoss() {
  watchWarnings()
  const { ca, tokens, secrets, join } = await openServer()
  const [stolen, honest, directory] = [await join(), await join(), tempDir()]
  const firstRun = await openIdentity({ directory, ca })
  await firstRun.close()
  const lines = [stolen, firstRun].map(({ nodeId }) => `${nodeId} ${ca.clusterId}\n`)
  writeFileSync(`${directory}/identity.evicted`, lines.join(''), { mode: 0o600 })
  const me = closedAtEnd(await openIdentity({ directory, ca }))
  const url = await listen(me.serveHttps({ tokens, secrets }))
  return { ca, join, url, stolen, honest }
}

it('both routes name the node until its eviction is repeated, and never the server itself', async () => {
  const { ca, url, stolen, honest } = await openWithLoss()
  const readNames = async (): Promise<unknown[]> => [
    (await call(url, 'evictions', honest.clientOptions()))['lost'],
    (await call(url, 'secrets', honest.clientOptions(), { after: '' }))['lost'],
  ]
  expect(await readNames()).toEqual([[stolen.nodeId], [stolen.nodeId]])
  await ca.evict(stolen.nodeId)
  expect(await readNames()).toEqual([undefined, undefined])
})

it('a new worker refuses the node as a client and as a server, and stores nothing', async () => {
  const { join, url, stolen, honest } = await openWithLoss()
  const store = memoryStore()
  const worker = await join({ url, store })
  const serve = async (identity: typeof worker) =>
    await listen(identity.serveHttps({}, (_request, response) => response.end('served')))
  const statusAt = async (at: string, client: Identity) => (await send(at, client.clientOptions({ role: 'worker' })))[0]
  const workerUrl = await serve(worker)
  await until('the first list', async () => (await statusAt(workerUrl, honest)) === 200)
  expect(await statusAt(workerUrl, stolen)).toBe(503)
  await expect(statusAt(await serve(stolen), worker)).rejects.toThrowCode('EVICTIONS_STALE')

  await worker.close()
  const restarted = await join({ store, token: undefined })
  expect(await statusAt(await serve(restarted), stolen)).toBe(200)
})

function track(validUntil: number) {
  const recheck = vi.fn()
  const losses = trackNamedLosses('own', { recheck, view: { ...noEvictions, validUntil } }, () => 1000)
  const isRefused = (nodeId: string, role = 'worker'): boolean => {
    try {
      losses.checkNotLost({ nodeId, role })
      return false
    } catch {
      return true
    }
  }
  return { take: losses.take, recheck, isRefused }
}

const accept = async (): Promise<void> => await Promise.resolve()

it('a worker ignores its own id, and accepts a node again only with the list of the response that omits it', async () => {
  const { take, recheck, isRefused } = track(2000)
  await take(['own', 'thief', 'server'], accept)
  expect([isRefused('own'), isRefused('thief'), isRefused('server', 'manager')]).toEqual([false, true, true])
  expect(recheck).toHaveBeenCalledOnce()
  await take(undefined, async () => await Promise.reject(new Error('an old list')))
  expect(isRefused('thief')).toBe(true)
  await take('no array', accept)
  expect(isRefused('thief')).toBe(false)
})

it('a worker without a current list still calls a named server', async () => {
  const { take, isRefused } = track(0)
  await take(['thief', 'server'], accept)
  expect([isRefused('thief'), isRefused('server', 'manager')]).toEqual([true, false])
})
