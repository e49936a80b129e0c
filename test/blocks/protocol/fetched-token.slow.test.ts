import { connect } from 'node:net'
import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../support/until.ts'
import { newGrant, wrong } from '../machine/support.ts'
import { DOWN, openServer, watchWarnings, withExpiredWorker } from './support.ts'

const JWT = 'head.claims.signature'

describe('a function as the token of openIdentity', () => {
  it('is called for each attempt to join, and not for a restart', async () => {
    const { join, newToken } = await openServer()
    const [store, token] = [memoryStore(), vi.fn(async () => `TOKEN="${await newToken()}"\r\n`)]
    const { nodeId, close } = await join({
      ...{ store, token, onRenewalFailed: () => undefined },
      connect: ({ host, port }) => connect({ host, port: token.mock.calls.length === 1 ? 1 : port }),
    })
    await close()
    expect((await join({ store, token })).nodeId).toBe(nodeId)
    expect(token).toHaveBeenCalledTimes(2)
  })

  it('gives any credential to the server of trustBundle, and none to a man in the middle', async () => {
    const [{ ca, serve, join }, middle] = [await openServer(), await openServer()]
    const redeem = vi.fn(async (_token: string) => await Promise.resolve(newGrant()))
    const [token, { trustBundle }] = [() => Buffer.from(`\ufeff${JWT}\r\n`), ca]
    const { url } = await middle.serve({ tokens: { redeem } })
    await expect(join({ url, token, trustBundle })).rejects.toThrowCode('PEER_UNTRUSTED')
    await expect(join({ url, token })).rejects.toThrowCode('TOKEN_MALFORMED')
    await expect(middle.join({ url, token: (await openServer()).newToken.bind(null, {}) })).rejects.toThrowCode(
      'CA_DIGEST_MISMATCH',
    )
    expect(redeem).not.toHaveBeenCalled()
    await join({ url: (await serve({ tokens: { redeem } })).url, token, trustBundle })
    expect(redeem.mock.calls.map(([sent]) => sent)).toEqual([JWT])
  })

  it('fails with its own error, and names a result that is no token', async () => {
    const { join } = await openServer()
    const failure = new Error('no access')
    await expect(join({ token: async () => await Promise.reject(failure) })).rejects.toBe(failure)
    await expect(join({ token: () => wrong({ token: JWT }) })).rejects.toThrow(
      'the result of token must be a string or bytes, but is an object',
    )
    await expect(join({ token: () => ' \n' })).rejects.toThrow('the result of token is empty')
  })

  it('is needed for trustBundle, which must be the root itself', async () => {
    const { ca, url, join } = await openServer()
    await expect(join({ trustBundle: ca.trustBundle })).rejects.toThrow('trustBundle needs a function as token')
    await expect(join({ token: () => JWT, trustBundle: url })).rejects.toThrow('trustBundle must be the root in PEM')
  })

  it('lets a machine restart with both roots as trustBundle, during a rotation and after it', async () => {
    const { ca, join, newToken } = await openServer()
    const [own, old] = [{ store: memoryStore(), token: async () => await newToken() }, ca.trustBundle]
    const { nodeId, close } = await join({ ...own, trustBundle: old })
    await close()
    await ca.rotateRoot()
    const trustBundle = `${old}${ca.nextRoot}`
    const during = await join({ ...own, trustBundle })
    await until('one root', () => ca.nextRoot === null)
    await during.updateEvictions(await ca.evictions())
    await during.close()
    expect([during.nodeId, (await join({ ...own, trustBundle })).nodeId]).toEqual([nodeId, nodeId])
  })

  it('lets an expired machine with both roots as trustBundle join again after a rotation that it has missed', async () => {
    const [{ ca, join, newToken, own, nodeId }, warnings] = [await withExpiredWorker(), watchWarnings()]
    const old = ca.trustBundle
    await ca.evict(nodeId)
    await ca.rotateRoot()
    await until('one root', () => ca.nextRoot === null)
    await join({ store: own, token: async () => await newToken(), trustBundle: old + ca.trustBundle })
    expect(warnings()).toContainEqual(expect.stringContaining(`${nodeId} had expired, so the machine has joined`))
  })

  it('drops an old root that comes first or last in trustBundle', async () => {
    const [{ ca, join, newToken }, warnings] = [await openServer(), watchWarnings()]
    const [old, token] = [ca.trustBundle, async () => await newToken()]
    await ca.rotateRoot()
    await until('one root', () => ca.nextRoot === null)
    const worker = await join({ token, trustBundle: old + ca.trustBundle })
    await worker.updateEvictions(await ca.evictions())
    expect([worker.trustBundle, warnings()]).toEqual([ca.trustBundle, []])

    const other = await join({ token, trustBundle: ca.trustBundle + old })
    await other.updateEvictions(await ca.evictions())
    expect([other.trustBundle, warnings()]).toEqual([ca.trustBundle, []])
  })

  it('is called again after a minute without a result, until the signal aborts', async () => {
    const [clock, stop, signals] = [createManualClock(), new AbortController(), [] as AbortSignal[]]
    const opening = openIdentity({
      ...{ store: memoryStore(), url: DOWN, clock, signal: stop.signal, onRenewalFailed: () => undefined },
      token: async ({ signal }) => await new Promise<string>(() => void signals.push(signal)),
    })
    await until('a second call', async () => await clock.advance(30_000).then(() => signals.length > 1))
    stop.abort(new Error('stopped'))
    await expect(opening).rejects.toThrow('stopped')
    expect(signals.filter(({ aborted }) => !aborted)).toEqual([])
  })
})

describe.for(['with', 'without'])('an expired machine with a function as its token, %s trustBundle', (way) => {
  async function openExpired() {
    const server = await withExpiredWorker()
    const token = vi.fn(async () => await server.newToken())
    const options = () => ({ store: server.own, token, ...(way === 'with' && { trustBundle: server.ca.trustBundle }) })
    return { ...server, token, options }
  }

  it('keeps its id through an outage, and fetches no token', async () => {
    const { join, options, token, nodeId } = await openExpired()
    const stop = new AbortController()
    const down = { url: DOWN, signal: stop.signal, onRenewalFailed: () => stop.abort(new Error('stopped')) }
    await expect(join({ ...options(), ...down })).rejects.toThrow('stopped')
    expect((await join(options())).nodeId).toBe(nodeId)
    expect(token).not.toHaveBeenCalled()
  })

  it('does not lose its id to a man in the middle', async () => {
    const { join, options, nodeId } = await openExpired()
    await expect(join({ ...options(), url: (await openServer()).url })).rejects.toThrowCode('IDENTITY_EXPIRED')
    expect((await join(options())).nodeId).toBe(nodeId)
  })

  it.for(['an eviction', 'a root rotation'])('joins again after %s', async (change) => {
    const [{ ca, join, options, token, nodeId }, warnings] = [await openExpired(), watchWarnings()]
    // A rotation would wait for this node. After it, the machine trusts no server, and gets no refusal.
    await ca.evict(nodeId)
    if (change === 'a root rotation') await ca.rotateRoot()
    await until('one root', () => ca.nextRoot === null)
    const joined = await join(options())
    expect(warnings()).toContainEqual(
      expect.stringContaining(`${nodeId} had expired, so the machine has joined as ${joined.nodeId}`),
    )
    expect(token).toHaveBeenCalledOnce()
  })
})
