// What an expired machine sends to a host that does not answer with `ca.renew` at once.
import { readFileSync, writeFileSync } from 'node:fs'
import {
  createManualClock,
  type JoiningIdentityOptions,
  memoryStore,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { parseCsr } from 'leastwise/identity/parts'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { watchWarnings } from '../../../protocol/support.ts'
import { HOUR_MS, noPeer } from '../../return-support.ts'
import { closedAtEnd, memoryCa, newGrant } from '../../support.ts'

const MINUTE_MS = 60_000

interface Sample {
  readonly now: number
  readonly nodeId: string
  readonly requests: readonly string[]
  readonly files: Readonly<Record<string, string>>
}

/** A CA with tokens, and a machine that was off until after its expiry. `start` opens that machine. */
async function openExpired(place: { readonly directory: string } | object = { store: memoryStore() }) {
  const [clock, grant, store] = [createManualClock(), newGrant(), memoryStore()]
  const ca = await memoryCa({ store, clock, lifetimeMs: HOUR_MS })
  const tokens = closedAtEnd(await openJoinTokens({ store, clock, trustBundle: ca.trustBundle }))
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  const start = async (options: Partial<JoiningIdentityOptions>) =>
    closedAtEnd(
      await openIdentity({
        ...(place as { readonly directory: string }),
        ...{ clock, trustBundle: ca.trustBundle, renew: sign, ...options },
      }),
    )
  await (await start({ join: sign })).close()
  await clock.advance(2 * HOUR_MS)
  const { token } = await tokens.create({ role: 'worker' })
  const join = async (csr: string): Promise<string> => await ca.sign(csr, await tokens.redeem(token, { csr }))
  return { clock, ca, store, tokens, token, join, start, nodeId: grant.nodeId }
}

describe('an expired machine at a host with one route for joins and renewals', () => {
  it.each(['with', 'without'])('joins with a token for one use, which the host redeems %s the request', async (how) => {
    const [{ ca, tokens, token, join, start, nodeId }, warnings] = [await openExpired(), watchWarnings()]
    const route = how === 'with' ? join : async (csr: string) => await ca.sign(csr, await tokens.redeem(token))
    const me = await start({ token, join: route, renew: route })
    expect(warnings()).toEqual([`the certificate of ${nodeId} had expired, so the machine has joined as ${me.nodeId}`])
    expect((await ca.nodes()).filter((node) => node.nodeId !== nodeId)).toMatchObject([{ nodeId: me.nodeId }])
  })

  it('costs one use of a token, and gets no new id, in any encoding of its request', async () => {
    const { ca, tokens, token, start } = await openExpired()
    let pem = ''
    await start({ renew: async (csr) => await Promise.reject(new Error((pem = csr))) }).catch(() => undefined)
    const { der } = parseCsr(pem)
    const texts = [pem, pem.replaceAll('\n', '\r\n'), Buffer.from(der).toString('base64')]
    for (const csr of [...texts, der, Buffer.from(pem), Buffer.from(`\ufeff${pem}`)])
      await expect(ca.sign(pem, await tokens.redeem(token, { csr }))).rejects.toThrowCode('TOKEN_NOT_FOR_RENEWAL')
    expect(tokens.list()[0]?.uses).toBe(1)
    // With further text, the request counts by that text.
    const [csr, other] = [`A request:\r\n${pem}`, await tokens.create({ role: 'worker' })]
    await expect(tokens.redeem(token, { csr })).rejects.toThrowCode('TOKEN_EXHAUSTED')
    await expect(ca.sign(pem, await tokens.redeem(other.token, { csr }))).rejects.toThrowCode('TOKEN_NOT_FOR_RENEWAL')
  })

  it('costs one use with its requests of many hours and its later join', async () => {
    const { clock, ca, tokens, start } = await openExpired()
    watchWarnings()
    const { id, token } = await tokens.create({ role: 'worker', uses: 20, lifetimeMs: Infinity })
    const route = async (csr: string): Promise<string> => await ca.sign(csr, await tokens.redeem(token, { csr }))
    for (let hour = 0; hour < 4; hour += 1) {
      await expect(start({ renew: route })).rejects.toThrowCode('IDENTITY_EXPIRED')
      await clock.advance(HOUR_MS)
    }
    await start({ token, join: route, renew: route })
    expect(tokens.list().find((each) => each.id === id)?.uses).toBe(1)
    expect(await ca.nodes()).toHaveLength(2)
  })

  it('keeps its id if the host redeems the token before it calls ca.renew', async () => {
    const { ca, tokens, token, start, nodeId } = await openExpired()
    const renew = async (csr: string): Promise<string> => {
      const grant = await tokens.redeem(token, { csr })
      return await ca.renew(csr, () => grant)
    }
    expect((await start({ renew })).nodeId).toBe(nodeId)
  })

  it('gets a grant that the host can copy and log, and no copy of it admits a node', async () => {
    const { ca, tokens, token, start, nodeId } = await openExpired()
    const renew = async (csr: string): Promise<string> => {
      const grant = await tokens.redeem(token, { csr })
      expect(grant.nodeId).toMatch(/^renewal-[0-9a-z]{17}$/)
      for (const copy of [{ ...grant }, structuredClone(grant), JSON.parse(JSON.stringify(grant)) as typeof grant])
        await expect(ca.sign(csr, copy)).rejects.toThrowCode('TOKEN_NOT_FOR_RENEWAL')
      return await ca.renew(csr, () => grant)
    }
    expect((await start({ renew })).nodeId).toBe(nodeId)
  })
})

describe('an expired machine whose request waits for an approval', () => {
  it.each(['store', 'directory'])('repeats one text for 50 minutes, also across starts from a %s', async (kind) => {
    const { clock, ca, start, nodeId } = await openExpired(kind === 'store' ? undefined : { directory: tempDir() })
    const [queue, approved] = [new Set<string>(), new Set<string>()]
    const renew = async (csr: string): Promise<string> => {
      queue.add(csr)
      if (!approved.has(csr)) throw new Error('the request waits')
      return await ca.renew(csr, noPeer)
    }
    const sizes: number[] = []
    for (const ms of [0, 50 * MINUTE_MS - 1, 1, MINUTE_MS]) {
      await clock.advance(ms)
      await expect(start({ renew })).rejects.toThrowCode('IDENTITY_EXPIRED')
      sizes.push(queue.size)
    }
    expect(sizes).toEqual([1, 1, 2, 2])
    approved.add([...queue][1] ?? '')
    expect((await start({ renew })).nodeId).toBe(nodeId)
  })

  it('repeats the requests in the stored sample of release 0.8', async () => {
    const path = new URL('../../../../vectors/identity/return-requests.json', import.meta.url)
    const { now, nodeId, requests, files } = JSON.parse(readFileSync(path, 'utf8')) as Sample
    const [directory, clock, asked] = [tempDir(), createManualClock({ now }), [] as string[]]
    for (const [name, text] of Object.entries(files)) writeFileSync(`${directory}/${name}`, text, { mode: 0o600 })
    const ca = closedAtEnd(await openCa({ directory, clock }))
    const renew = async (csr: string): Promise<string> => {
      if (asked.push(csr) === 1) throw new Error('only the second request is approved')
      return await ca.renew(csr, noPeer)
    }
    expect([closedAtEnd(await openIdentity({ directory, clock, renew })).nodeId, asked]).toEqual([nodeId, requests])
  })

  it('signs a new request at once if the clock of the CA is ahead, or its own has gone back', async () => {
    const { clock, store, start, nodeId } = await openExpired()
    const queue = new Set<string>()
    const renew = async (csr: string): Promise<string> => await Promise.reject(new Error(String(queue.add(csr).size)))
    for (const now of [clock.now() + 1, clock.now()])
      await expect(start({ renew, clock: createManualClock({ now }) })).rejects.toThrowCode('IDENTITY_EXPIRED')
    expect(queue.size).toBe(2)

    await clock.advance(45 * MINUTE_MS)
    const ahead = await memoryCa({ store, clock: createManualClock({ now: clock.now() + 16 * MINUTE_MS }) })
    const asked: string[] = []
    const returning = start({ renew: async (csr) => await ahead.renew(asked[asked.push(csr) - 1] ?? '', noPeer) })
    await returning.catch(() => undefined)
    expect(asked.map((csr) => queue.has(csr))).toEqual([true, false])
    expect((await ahead.node(nodeId))?.expiresAt).toBeGreaterThan(clock.now())
  })
})

describe('an expired machine with a token', () => {
  it.each([
    ['keeps its id after', { cause: Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }) }, 2],
    ['keeps its id after', { code: 'ETIMEDOUT', syscall: 'connect' }, 2],
    ['keeps its id after', { code: 14, details: 'No connection established. Last error: null' }, 2],
    ['joins again at once after', { code: 'ECONNRESET' }, 1],
  ])('%s one failure with %j', async (_title, fields, count) => {
    const { ca, token, join, start, nodeId } = await openExpired()
    watchWarnings()
    let calls = 0
    const renew = async (csr: string): Promise<string> =>
      ++calls === 1 ? await Promise.reject(Object.assign(new Error('failed'), fields)) : await ca.renew(csr, noPeer)
    expect([(await start({ token, join, renew })).nodeId === nodeId, calls]).toEqual([count === 2, count])
  })

  it('joins again after three failures to connect', async () => {
    const { token, join, start, nodeId } = await openExpired()
    watchWarnings()
    const errors: Error[] = []
    const renew = async (): Promise<never> => {
      errors.push(Object.assign(new Error('refused'), { code: 'ENOTFOUND' }))
      return await Promise.reject(errors.at(-1)!)
    }
    expect([(await start({ token, join, renew })).nodeId === nodeId, errors.length]).toEqual([false, 3])
  })
})
