import { once } from 'node:events'
import { selfSignedRoot } from 'leastwise/identity'
import { createManualClock, createNodeKey, exportPrivateKey, memoryStore, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../support/until.ts'
import { openServer, watchWarnings } from '../../protocol/support.ts'
import { DAY, HOUR } from '../running-clock.ts'
import { followUntil } from '../support.ts'
import { hosts, leafIn, serveHost, visit } from './support.ts'

/** Sends one request after another. The returned function ends that, and gives the different results. */
function keepVisiting(request: () => Promise<string>): () => Promise<readonly string[]> {
  const [results, ended] = [new Set<string>(), new AbortController()]
  onTestFinished(() => ended.abort())
  const run = async (): Promise<void> => {
    while (!ended.signal.aborted) results.add(await request())
  }
  const running = run()
  return async () => {
    ended.abort()
    await running
    return [...results.add(await request())]
  }
}

/** TLS reads the system's clock. So the manual one begins a week ago, and `pass` checks the expiry by itself. */
async function openLastWeek() {
  watchWarnings()
  const [clock, errors] = [createManualClock({ now: Date.now() - 7 * DAY + HOUR }), [] as Error[]]
  const cluster = await openServer({ clock, hosts, lifetimeMs: 90 * DAY })
  const { url, pairs } = await serveHost(await cluster.join({ clock, onRenewalFailed: (error) => errors.push(error) }))
  const request = async (): Promise<string> => await visit(url, cluster.ca.trustBundle)
  const pass = async (hours: number): Promise<void> => {
    for (let left = hours; left > 0; left -= 4) {
      await clock.advance(Math.min(left, 4) * HOUR)
      expect(await request()).toBe('served')
      expect(leafIn(pairs.at(-1)!).notAfter).toBeGreaterThan(clock.now())
    }
  }
  const awaitRenewal = async (): Promise<boolean> =>
    await until('the renewal', async () => await clock.advance(5000).then(() => pairs.length > 1))
  return { ...cluster, pairs, errors, pass, awaitRenewal, results: keepVisiting(request) }
}

describe('a web server with a host certificate loses no request', () => {
  it('across the renewal on its fourth day', async () => {
    const { pairs, pass, awaitRenewal, results } = await openLastWeek()
    await pass(83)
    expect(pairs).toHaveLength(1)
    await pass(12)
    await awaitRenewal()
    expect(await results()).toEqual(['served'])
  })

  it('across three days without the CA, which begin just before a renewal', async () => {
    const { server, url, pairs, errors, pass, awaitRenewal, results } = await openLastWeek()
    await pass(83)
    server.close().closeAllConnections()
    await pass(72)
    expect(errors).toContainEqual(expect.objectContaining({ code: 'MANAGER_UNREACHABLE' }))
    expect(pairs).toHaveLength(1)
    await once(server.listen(Number(new URL(url).port), '127.0.0.1'), 'listening')
    await pass(1)
    await awaitRenewal()
    expect(await results()).toEqual(['served'])
  })

  it('across a root rotation by the manual, and fits both roots after a restart', async () => {
    const [{ ca, join }, store] = [await openServer({ hosts }), memoryStore()]
    const worker = await join({ store })
    const [{ url }, oldRoot] = [await serveHost(worker), ca.trustBundle]
    let trusted = oldRoot
    const results = keepVisiting(async () => await visit(url, trusted))

    const key = createNodeKey()
    const { pem: root } = await selfSignedRoot(key, { ...systemPorts, commonName: 'Example root 2' })
    trusted = oldRoot + root
    await ca.rotateRoot({ root, key: exportPrivateKey(key) })
    await followUntil(ca, [worker], 'the end of the rotation', () => worker.trustBundle === root)
    await until('a host certificate of the new root', async () => (await visit(url, root)) === 'served')
    trusted = root
    expect(await results()).toEqual(['served'])

    await worker.close()
    const restarted = await serveHost(await join({ store }))
    expect([await visit(restarted.url, oldRoot), await visit(restarted.url, root)]).toEqual(['served', 'served'])
  })
})
