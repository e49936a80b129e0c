import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createManualClock, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { copyOf, HOUR_MS, noPeer, openWorld, refusalOf, restoreWarnings } from '../../return-support.ts'
import { closedAtEnd, machineOptions, memoryCa, newCsr, newGrant, wrong } from '../../support.ts'

const WEEK_MS = 168 * HOUR_MS

describe('an expired worker of the blocks', () => {
  it('returns by itself within 20 seconds after a long outage, with its id and its zone', async () => {
    const { clock, server, worker, outage } = await openWorld()
    const { me, failures } = await worker()
    for (let hours = 0; hours < 12; hours += 1) await outage(HOUR_MS, me)
    expect(failures.at(-1)).toMatchObject({ code: 'IDENTITY_EXPIRED', cause: { message: 'down' } })
    await clock.advance(0)
    await clock.advance(20_000)
    await until('the return', () => me.expiresAt > clock.now())
    expect([me.zone, me.isEvicted]).toEqual(['pay', false])
    expect(await server.ca.nodes()).toMatchObject([{ nodeId: me.nodeId, zone: 'pay', expiresAt: me.expiresAt }])
  })

  it('returns at its start, and gets no longer lifetime than the host had granted', async () => {
    const { clock, worker, outage } = await openWorld()
    const { me, store } = await worker(memoryStore(), { ...newGrant(), lifetimeMs: 60_000 })
    await me.close()
    await outage(WEEK_MS)
    const again = (await worker(store)).me
    expect(again.nodeId).toBe(me.nodeId)
    expect(again.expiresAt - clock.now()).toBeGreaterThan(58_000)
    expect(again.expiresAt - clock.now()).toBeLessThanOrEqual(60_000)
  })

  it('returns after lost answers, before and after its expiry', async () => {
    const { clock, server, worker, outage } = await openWorld()
    const [{ me }, warnings] = [await worker(), restoreWarnings()]
    server.losesAnswers = true
    await expect(me.renewNow()).rejects.toThrow('lost')
    await outage(2 * HOUR_MS, me)
    await expect(me.renewNow()).rejects.toThrow('lost')
    const repeated = await Promise.all([1, 2].map(async () => await server.ca.renew(server.requests.at(-1)!, noPeer)))
    server.losesAnswers = false
    await me.renewNow()
    expect(repeated).toEqual([me.certificate, me.certificate])
    expect([me.expiresAt > clock.now(), warnings()]).toEqual([true, []])
  })

  it.each([
    [15, 'no refusal'],
    [16, 'RECOVERY_KEY_SUPERSEDED'],
  ])('meets a restored CA that lacks %i of its renewals: %s', async (count, outcome) => {
    const { clock, server, worker, outage, backup } = await openWorld()
    const [{ me }, restore, warnings] = [await worker(), await backup(), restoreWarnings()]
    for (let done = 0; done < count; done += 1) {
      await clock.advance(HOUR_MS / 8)
      await me.renewNow()
    }
    await outage(2 * HOUR_MS, me)
    await restore()
    expect(await refusalOf(me.renewNow())).toBe(outcome)
    expect(server.requests.at(-1)?.length).toBeLessThan(5300)
    expect(warnings()).toEqual(count === 15 ? [expect.stringContaining('repeat the calls of ca.evict')] : [])
  })

  it('learns that it is too late if its certificate in a backup is past the grace period', async () => {
    const { worker, outage, backup } = await openWorld({ graceMs: HOUR_MS })
    const [{ me }, restore] = [await worker(), await backup()]
    restoreWarnings()
    await outage(0.9 * HOUR_MS, me)
    await me.renewNow()
    await outage(1.5 * HOUR_MS, me)
    await restore()
    expect(await refusalOf(me.renewNow())).toBe('IDENTITY_EXPIRED')
  })

  it('returns through a host that signs by its own login, and takes only short requests', async () => {
    const { clock, server } = await openWorld()
    const [grant, lengths] = [newGrant(), [] as number[]]
    const sign = async (csr: string): Promise<string> => {
      lengths.push(csr.length)
      return await server.ca.sign(csr, grant)
    }
    const options = { store: memoryStore(), clock, trustBundle: server.ca.trustBundle, join: sign, renew: sign }
    const first = await openIdentity(options)
    for (let count = 0; count < 4; count += 1) await first.renewNow()
    await first.close()
    await clock.advance(2 * HOUR_MS)
    expect(closedAtEnd(await openIdentity(options)).expiresAt).toBeGreaterThan(clock.now())
    expect(Math.max(...lengths)).toBeLessThan(800)
  })

  it('does not return after its eviction, knows that, and asks rarely from then on', async () => {
    const { clock, server, worker, outage } = await openWorld()
    const { me } = await worker()
    for (let hours = 0; hours < 12; hours += 1) await outage(HOUR_MS, me)
    await server.ca.evict(me.nodeId)
    expect(await refusalOf(me.renewNow())).toBe('NODE_EVICTED')
    await expect(me.renewNow()).rejects.toThrow('the node is evicted, so open the identity with a new join token')
    const asked = server.requests.length
    const witness = (await worker()).me
    await clock.advance(20_000)
    await witness.renewNow()
    expect([me.isEvicted, server.requests.length - asked]).toEqual([true, 1])
  })

  it('does not return after the grace period, as a manager, or if the CA lacks it', async () => {
    const { server, worker, outage, backup } = await openWorld({ graceMs: HOUR_MS })
    const restore = await backup()
    const [late, promoted] = [(await worker()).me, (await worker()).me]
    await server.ca.setRole(promoted.nodeId, 'manager')
    await outage(1.5 * HOUR_MS, late, promoted)
    expect(await refusalOf(promoted.renewNow())).toBe('IDENTITY_EXPIRED')
    await outage(0.5 * HOUR_MS + 1, late)
    expect(await refusalOf(late.renewNow())).toBe('IDENTITY_EXPIRED')
    await restore()
    expect(await refusalOf(late.renewNow())).toBe('NODE_UNKNOWN')
  })

  it('returns as a worker if it was a manager, and was demoted', async () => {
    const { server, worker, outage } = await openWorld()
    const { me } = await worker(memoryStore(), newGrant('manager'))
    await outage(2 * HOUR_MS, me)
    await server.ca.setRole(me.nodeId, 'worker')
    await me.renewNow()
    expect(new X509Certificate(me.certificate).subject).toContain('swarm-worker')
  })

  it('does not return from an old copy of its disk', async () => {
    const { worker, outage } = await openWorld()
    const { me, store } = await worker()
    const old = await copyOf(store, 'identity')
    await me.renewNow()
    await outage(2 * HOUR_MS, me)
    expect(await refusalOf(worker(old))).toBe('RECOVERY_KEY_SUPERSEDED')
    await me.renewNow()
  })

  it('repeats the same default warning only after an hour', async () => {
    const { clock, server } = await openWorld()
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warning.mockRestore())
    const renew = async (): Promise<never> => await Promise.reject(new Error('down'))
    const me = closedAtEnd(await openIdentity({ ...machineOptions(server.ca), clock, renew }))
    for (const ms of [2 * HOUR_MS, 20_000, 20_000, HOUR_MS]) {
      await clock.advance(ms)
      await expect(me.renewNow()).rejects.toThrowCode('IDENTITY_EXPIRED')
    }
    await me.close()
    expect(warning).toHaveBeenCalledTimes(2)
  })
})

describe('ca.renew', () => {
  it('refuses wrong arguments, and a closed CA', async () => {
    const [ca, csr] = [await memoryCa(), await newCsr()]
    await expect(ca.renew(csr, wrong(newGrant()))).rejects.toThrow('peerOf must be a function')
    await expect(ca.renew('no request', newGrant)).rejects.toThrowCode('CSR_MALFORMED')
    await expect(ca.renew(csr, noPeer)).rejects.toThrow('PEER_UNKNOWN')
    await expect(openCa({ store: memoryStore(), graceMs: WEEK_MS + 1 })).rejects.toThrow(RangeError)
    await ca.close()
    await expect(ca.renew(csr, newGrant)).rejects.toThrowCode('ALREADY_CLOSED')
  })
})

describe('renewNow', () => {
  it('renews again under any clock that stands still', async () => {
    const now = Date.now()
    const sleep = async (_ms: number, { signal }: { readonly signal: AbortSignal }): Promise<void> =>
      await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)))
    const options = { store: memoryStore(), clock: { now: () => now, sleep } }
    const me = closedAtEnd(await openIdentity({ ...options, ca: await memoryCa(options) }))
    const certificates = new Set<string>()
    for (let count = 0; count < 3; count += 1) certificates.add(await me.renewNow().then(() => me.certificate))
    expect(certificates.size).toBe(3)
  })
})

interface ReturnSample {
  readonly now: number
  readonly nodeId: string
  readonly token: string
  readonly request: string
  readonly files: Readonly<Record<string, string>>
  readonly records: Readonly<Record<string, readonly string[]>>
}

describe('the stored samples with a zone and key links', () => {
  const sample = JSON.parse(
    readFileSync(join(import.meta.dirname, '../../../../vectors/identity/blocks-3.json'), 'utf8'),
  ) as ReturnSample

  async function openSample() {
    const [directory, store, clock] = [tempDir(), memoryStore(), createManualClock({ now: sample.now })]
    for (const [name, text] of Object.entries(sample.files)) writeFileSync(join(directory, name), text, { mode: 0o600 })
    for (const [name, all] of Object.entries(sample.records))
      for (const [index, text] of all.entries()) await store.append(name, index, Buffer.from(text, 'base64'))
    restoreWarnings()
    return {
      homes: { directory: { directory }, store: { store } },
      clock,
      ca: closedAtEnd(await openCa({ directory, clock })),
    }
  }

  it.each(['directory', 'store'] as const)(
    'let a worker in a %s return to a CA that lacks two renewals',
    async (kind) => {
      const { homes, clock, ca } = await openSample()
      await using me = await openIdentity({ ...homes[kind], clock, renew: async (csr) => await ca.renew(csr, noPeer) })
      expect([me.zone, me.expiresAt > sample.now]).toEqual(['pay', true])
    },
  )

  it('have a token with a zone, and a request that the CA answers', async () => {
    const { homes, clock, ca } = await openSample()
    await using tokens = await openJoinTokens({ ...homes.directory, clock, trustBundle: ca.trustBundle })
    expect(await tokens.redeem(sample.token)).toMatchObject({ zone: 'pay' })
    expect(new X509Certificate(await ca.renew(sample.request, noPeer)).subjectAltName).toContain(
      `${sample.nodeId}.pay.`,
    )
  })
})
