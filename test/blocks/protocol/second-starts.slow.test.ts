import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { hosts, serveHost, visit } from '../machine/hosts/support.ts'
import { closedAtEnd, listen } from '../machine/support.ts'
import { openServer, watchWarnings } from './support.ts'

it('an evicted machine with a token stays evicted, until it does what the warning says', async () => {
  const [{ ca, url, newToken }, directory, warnings] = [await openServer(), tempDir(), watchWarnings()]
  const open = async () => closedAtEnd(await openIdentity({ directory, url, token: await newToken() }))
  const first = await open()
  await first.close()
  await ca.evict(first.nodeId)
  const second = await open()
  const [, file] = await until('the warning', () => /is evicted, .* remove the file (\S+)/.exec(warnings().join()))
  expect([second.nodeId, second.isEvicted]).toEqual([first.nodeId, true])
  await second.close()
  rmSync(join(directory, file!))
  const third = await open()
  expect(await ca.nodes()).toContainEqual(expect.objectContaining({ nodeId: third.nodeId }))
})

it('the CA reports no copy when two processes on one store renew in turn and at once', async () => {
  const [events, store] = [[] as string[], memoryStore()]
  const server = await openServer({ onEvent: ({ event }) => void events.push(event) })
  watchWarnings()
  const both = [await server.join({ store }), await server.join({ store })]
  const { certificate } = both[1]!
  for (const each of both) await each.renewNow()
  await Promise.all(both.map(async (each) => await each.renewNow()))
  expect(both[1]!.certificate).not.toBe(certificate)
  expect(events).not.toContain('identity-duplicated')
})

describe('a second bundled copy of the package', () => {
  it("serves joins, renewals, host certificates and evictions with the first copy's blocks", async () => {
    const { ca, tokens, secrets, ...server } = await openServer({ hosts })
    vi.resetModules()
    const copy = await import('leastwise/identity/node')
    expect(copy.openIdentity).not.toBe(openIdentity)
    const me = closedAtEnd(await copy.openIdentity({ store: memoryStore(), ca }))
    const url = await listen(me.serveHttps({ tokens, secrets }))
    const worker = await server.join({ url, onRenewalFailed: () => undefined })
    await worker.renewNow()
    expect(await visit((await serveHost(worker)).url, ca.trustBundle)).toBe('served')
    await ca.evict(worker.nodeId)
    await expect(worker.renewNow()).rejects.toThrow()
    await until('the eviction', () => worker.isEvicted === true)
    const { trustBundle } = ca
    await ca.rotateRoot()
    await until('the end of the rotation', () => !me.trustBundle.includes(trustBundle))
  })
})
