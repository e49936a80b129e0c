import { readFileSync, writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import {
  type CaOptions,
  createManualClock,
  generateUnlockKey,
  memoryStore,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'
import sample from '../../../vectors/identity/host-certificate.json' with { type: 'json' }
import { DOWN, type MachineOptions, openServer, watchWarnings } from '../../protocol/support.ts'
import { DAY, HOUR, MINUTE } from '../running-clock.ts'
import { closedAtEnd, machineOptions, memoryCa, serve, wrong } from '../support.ts'
import { HOST, type HostPair, hosts, leafIn, namesIn, renewPair, signPair, watchPairs } from './support.ts'

/** A worker with `url`. `restart` opens it again, with other options. */
async function openWorker() {
  watchWarnings()
  const [lookUp, errors] = [vi.fn<NonNullable<CaOptions['hosts']>>(hosts), [] as string[]]
  const server = await openServer({ hosts: lookUp, lifetimeMs: 90 * DAY })
  const onRenewalFailed = (error: Error & { code?: string }): void => void errors.push(error.code ?? error.message)
  const options = { store: memoryStore(), onRenewalFailed }
  let worker = await server.join(options)
  const restart = async (more: MachineOptions = {}) => {
    await worker.close()
    worker = await server.join({ ...options, ...more })
    return worker
  }
  return { ...server, worker, lookUp, errors, restart }
}

/** An identity beside its CA, on a manual clock. */
async function openBesideCa(store = memoryStore()) {
  const [clock, lookUp, onRenewalFailed] = [createManualClock(), vi.fn(hosts), vi.fn<(error: Error) => void>()]
  const ca = await memoryCa({ clock, hosts: lookUp })
  const me = closedAtEnd(await openIdentity({ store, clock, ca, onRenewalFailed }))
  const failAfter = async (ms: number): Promise<void> => {
    onRenewalFailed.mockClear()
    await clock.advance(ms)
    await until('the failure', () => onRenewalFailed.mock.calls.length > 0)
  }
  return { me, clock, lookUp, onRenewalFailed, failAfter }
}

describe('identity.watchHostCertificate', () => {
  it('gets a new key and the present names after each renewal of the node, also on a clock that stands still', async () => {
    const { me, clock, lookUp } = await openBesideCa()
    const pairs = await watchPairs(me)
    for (const name of ['a.internal', 'b.internal']) {
      lookUp.mockReturnValue([name])
      expect(namesIn(await renewPair(me, pairs))).toBe(`DNS:${name}`)
    }
    expect(new Set([...pairs, { cert: me.certificate }].map((pair) => String(leafIn(pair).publicKey))).size).toBe(4)
    expect(leafIn(pairs[0]!).notAfter).toBe(Math.floor(clock.now() / 1000) * 1000 + 7 * DAY)
  })

  it('rejects with the error of the first call of a listener, and reports and retries a later one', async () => {
    const { me, clock, onRenewalFailed, failAfter } = await openBesideCa()
    const [listener, full] = [vi.fn<(pair: HostPair) => Promise<void>>(), new Error('no space')]
    await expect(me.watchHostCertificate(listener.mockRejectedValueOnce(full))).rejects.toBe(full)
    await me.watchHostCertificate(listener)
    listener.mockRejectedValueOnce(full)
    await failAfter(4 * DAY)
    await clock.advance(5000)
    await until('the retry', () => listener.mock.calls.length === 4)
    expect(onRenewalFailed.mock.calls).toEqual([[full]])
  })

  it('gives the names of the new role to a node that has not renewed since its promotion', async () => {
    const { ca, worker, lookUp, errors } = await openWorker()
    lookUp.mockImplementation(({ role }) => [`${role}.internal`])
    await ca.setRole(worker.nodeId, 'manager')
    expect(namesIn((await watchPairs(worker))[0]!)).toBe('DNS:manager.internal')
    expect(errors).toEqual([])
  })

  it('serves a node that a restored CA has forgotten', async () => {
    watchWarnings()
    const [{ store, join }, backup, own] = [await openServer({ hosts }), memoryStore(), memoryStore()]
    for (const { index, record } of await store.read('ca', 0)) await backup.append('ca', index, record)
    await (await join({ store: own })).close()
    const restored = await openServer({ hosts, store: backup })
    expect(namesIn((await watchPairs(await restored.join({ store: own })))[0]!)).toBe(`DNS:${HOST}`)
  })

  it('tells a silent CA from a listener that never ends', async () => {
    const { me, clock, lookUp } = await openBesideCa()
    const hang = async () => await new Promise<never>(() => void clock.advance(MINUTE))
    lookUp.mockImplementationOnce(wrong(hang))
    await expect(watchPairs(me)).rejects.toThrowCode('MANAGER_UNREACHABLE')
    await expect(me.watchHostCertificate(hang)).rejects.toThrow('listener of watchHostCertificate has not ended')
  })

  it('names the host certificate in its warning without onRenewalFailed', async () => {
    const { worker, restart } = await openWorker()
    await watchPairs(worker)
    await watchPairs(await restart({ url: DOWN, onRenewalFailed: wrong(undefined) }))
    expect(JSON.stringify(vi.mocked(process.emitWarning).mock.calls)).toContain('the host certificate was not renewed')
  })

  it('delivers a certificate that it cannot store, and reports the failure', async () => {
    const store = { ...memoryStore() }
    const append = vi.spyOn(store, 'append')
    const { me, onRenewalFailed } = await openBesideCa(store)
    append.mockRejectedValue(new Error('no space'))
    expect((await watchPairs(me)).map(namesIn)).toEqual([`DNS:${HOST}`])
    expect(onRenewalFailed).toHaveBeenCalledOnce()
  })

  it('retries within a minute after the expiry, but backs off once the CA denies the names', async () => {
    const { me, clock, lookUp, failAfter } = await openBesideCa()
    await watchPairs(me)
    lookUp.mockRejectedValue(new Error('the inventory is down'))
    await failAfter(8 * DAY)
    for (let round = 0; round < 11; round += 1) await failAfter(MINUTE)
    lookUp.mockReturnValue([])
    await failAfter(MINUTE)
    lookUp.mockClear()
    for (let round = 0; round < 20; round += 1) await clock.advance(MINUTE)
    expect(lookUp).not.toHaveBeenCalled()
    await failAfter(HOUR)
  })

  it('refuses a missing listener, a second one, a closed identity and an own transport', async () => {
    const { me } = await openBesideCa()
    await expect(me.watchHostCertificate(wrong(undefined))).rejects.toThrow(/listener/)
    await watchPairs(me)
    await expect(watchPairs(me)).rejects.toThrow('has a listener already')
    await me.close()
    await expect(watchPairs(me)).rejects.toThrowCode('ALREADY_CLOSED')
    const own = closedAtEnd(await openIdentity(machineOptions(await memoryCa())))
    await expect(watchPairs(own)).rejects.toThrow('needs url or ca')
  })

  it('names what a server without the route lacks', async () => {
    const { me, restart } = await openWorker()
    const url = await serve(me, (_incoming, response) => {
      response.writeHead(403)
      return JSON.stringify({ code: 'ROUTE_UNKNOWN' })
    })
    await expect(watchPairs(await restart({ url }))).rejects.toThrow('the server that has the CA')
  })

  it('refuses an answer for another key, and one that is not valid now', async () => {
    const { ca, me, restart } = await openWorker()
    const ahead = closedAtEnd(
      await openCa({ store: memoryStore(), clock: createManualClock({ now: Date.now() + DAY }) }),
    )
    const answers = {
      ISSUED_KEY_MISMATCH: async () => (await signPair(ca)).cert,
      ISSUED_LIFETIME_MISMATCH: async (csr: string) => await ahead.signHost(csr, { hosts: [HOST] }),
    }
    for (const [code, answer] of Object.entries(answers)) {
      const url = await serve(me, async (incoming) => {
        const { csr } = JSON.parse(await text(incoming)) as { csr: string }
        return JSON.stringify({ certificate: await answer(csr) })
      })
      await expect(watchPairs(await restart({ url }))).rejects.toThrowCode(code)
    }
  })
})

describe('the stored host certificate', () => {
  it('serves a start during an outage until it expires, and is replaced at any other start', async () => {
    const { worker, errors, restart } = await openWorker()
    const [first] = await watchPairs(worker)
    const [second] = await watchPairs(await restart())
    expect(second).not.toEqual(first)
    expect(await watchPairs(await restart({ url: DOWN }))).toEqual([second])
    expect(errors).toContain('MANAGER_UNREACHABLE')
    const clock = createManualClock({ now: Date.now() + 8 * DAY })
    await expect(watchPairs(await restart({ url: DOWN, clock }))).rejects.toThrowCode('MANAGER_UNREACHABLE')
  })

  it('serves a start after five seconds without an answer, until the CA answers', async () => {
    const [{ worker, lookUp, restart }, clock] = [await openWorker(), createManualClock()]
    const [stored] = await watchPairs(worker)
    lookUp.mockImplementationOnce(async () => await new Promise<never>(() => void clock.advance(5000)))
    const pairs = await watchPairs(await restart({ clock }))
    expect(pairs[0]).toEqual(stored)
    await until('a new certificate', () => pairs.length === 2)
  })

  it.each(['NODE_HAS_NO_HOSTS', 'NODE_EVICTED'])('is not used after %s, nor in a later outage', async (code) => {
    const { ca, worker, lookUp, restart } = await openWorker()
    await watchPairs(worker)
    await worker.close()
    if (code === 'NODE_EVICTED') await ca.evict(worker.nodeId)
    else lookUp.mockReturnValue([])
    await expect(watchPairs(await restart())).rejects.toThrowCode(code)
    await expect(watchPairs(await restart({ url: DOWN }))).rejects.toThrowCode('MANAGER_UNREACHABLE')
  })

  it('is not used during an outage by a node that has seen its own eviction in a list', async () => {
    const { ca, worker, restart } = await openWorker()
    await watchPairs(worker)
    await ca.evict(worker.nodeId)
    await worker.updateEvictions(await ca.evictions())
    await expect(watchPairs(await restart({ url: DOWN }))).rejects.toThrowCode('NODE_EVICTED')
  })

  it('has an encrypted key if the identity has an unlock key', async () => {
    const ca = await memoryCa({ hosts })
    const showsKey = async (lock: { readonly unlockKey?: string }): Promise<boolean> => {
      const directory = tempDir()
      const me = await openIdentity({ directory, ca, ...lock })
      const [pair] = await watchPairs(me).finally(me.close)
      const file = readFileSync(`${directory}/identity.key`, 'latin1')
      const decoded = file.split('"').map((part) => Buffer.from(part, 'base64').toString('latin1'))
      return [file, ...decoded].some((part) => part.includes(pair!.key.split('\n')[2]!))
    }
    expect([await showsKey({}), await showsKey({ unlockKey: generateUnlockKey() })]).toEqual([true, false])
  })

  it('is read from the samples of a directory and a store', async () => {
    const [directory, store] = [tempDir(), memoryStore()]
    writeFileSync(`${directory}/identity.key`, sample.file, { mode: 0o600 })
    for (const [index, record] of sample.records.entries())
      await store.append('identity', index, Buffer.from(record, 'base64'))
    const clock = createManualClock({ now: sample.now })
    const options = { url: DOWN, unlockKey: sample.unlockKey, clock, onRenewalFailed: () => undefined }
    expect(await watchPairs(closedAtEnd(await openIdentity({ ...options, directory })))).toEqual([sample.pairInFile])
    expect(await watchPairs(closedAtEnd(await openIdentity({ ...options, store })))).toEqual([sample.pairInStore])
  })
})
