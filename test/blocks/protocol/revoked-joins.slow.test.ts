import { setTimeout as pause } from 'node:timers/promises'
import { type Csr, createCsr, parseCsr, type Signer } from 'leastwise/identity'
import {
  createNodeKey,
  memoryStore,
  openCa,
  openIdentity,
  type ServeHttpsOptions,
  type Store,
} from 'leastwise/identity/node'
import { type JoinTokens, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { createReturnRequest } from '../../../blocks/protocol/src/return-request.ts'
import { noPeer } from '../machine/return-support.ts'
import { closedAtEnd, listen, newCsr } from '../machine/support.ts'
import { ANONYMOUS, call } from './support.ts'

type Wrap = (tokens: JoinTokens) => ServeHttpsOptions['tokens']
type Wait = 'signer' | 'append' | 'read of the tokens'

const OWN_ID = 'd'.repeat(25)
const CERTIFICATE = { certificate: expect.stringContaining('BEGIN CERTIFICATE') as unknown }
const outage = async (): Promise<never> => await Promise.reject(new Error('the store is down'))
const withOwnId: Wrap = (tokens) => ({
  redeem: async (...given) => ({ ...(await tokens.redeem(...given)), nodeId: OWN_ID }),
})
const WRAPPERS: Record<string, Wrap> = {
  'the tokens': (tokens) => tokens,
  'only their redeem': ({ redeem }) => ({ redeem }),
  'a redeem that copies the grant': (tokens) => ({
    redeem: async (...given) => ({ ...(await tokens.redeem(...given)), zone: 'pay' }),
  }),
}

/** A server, the tokens of an operator's process, and a machine with a token. `during` has a step for the next wait. */
async function setUp(wrap: Wrap = (tokens) => tokens) {
  const during = new Map<Wait, () => Promise<unknown>>()
  const waitAt = async (wait: Wait): Promise<void> => {
    const step = during.get(wait)
    during.delete(wait)
    await step?.()
  }
  const root = createNodeKey()
  const key: Signer = { ...root, sign: async (data) => await waitAt('signer').then(() => root.sign(data)) }
  const records = memoryStore()
  const store: Store = {
    read: records.read,
    append: async (...given) => await waitAt('append').then(async () => await records.append(...given)),
  }
  const ca = closedAtEnd(await openCa({ store, key }))
  const read: Store['read'] = async (...given) =>
    await waitAt('read of the tokens').then(async () => await records.read(...given))
  const tokenOptions = { store: { read, append: records.append, pollMs: 60_000 }, trustBundle: ca.trustBundle }
  const operator = closedAtEnd(await openJoinTokens(tokenOptions))
  const tokens = closedAtEnd(await openJoinTokens(tokenOptions))
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const url = await listen(me.serveHttps({ tokens: wrap(tokens) }))
  const { id, token } = await operator.create({ role: 'worker', uses: 2 })
  const machineKey = createNodeKey()
  const csr = (await createCsr(machineKey)).pem.replaceAll('\n', '\r\n')
  const join = async (more = {}) => await call(url, 'join', ANONYMOUS, { token, csr, ...more })
  const joined = async () => (await ca.nodes()).filter(({ nodeId }) => nodeId !== me.nodeId)
  const returnRequest = await createReturnRequest(machineKey, {
    nodeId: OWN_ID,
    at: Date.now(),
    keyLinks: new Uint8Array(),
  })
  return { ca, tokens, operator, during, id, token, csr, join, joined, returnRequest }
}

describe('a token that is revoked during a join', () => {
  it.for(Object.entries(WRAPPERS))('leaves no member if the server has %s', async ([, wrap]) => {
    const { operator, during, id, join, joined } = await setUp(wrap)
    during.set('signer', async () => await operator.revoke(id))
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
    expect(await joined()).toEqual([])
  })

  it('leaves no member behind a wrapper of ca.sign that replaces the request and the grant', async () => {
    const { ca, tokens, during, id, join, joined } = await setUp()
    const { sign } = ca
    vi.spyOn(ca, 'sign').mockImplementation(
      async (csr) => await sign((csr as Csr).pem, { nodeId: OWN_ID, role: 'worker' }),
    )
    during.set('signer', async () => await tokens.revoke(id))
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
    expect(await joined()).toEqual([])
  })

  it('does not stop the same key with a new token, while the first join still waits', async () => {
    const { tokens, during, join } = await setUp(withOwnId)
    let second: unknown
    during.set('signer', async () => {
      const { token } = await tokens.rotate({ role: 'worker' })
      second = await join({ token })
    })
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
    expect(second).toEqual(CERTIFICATE)
  })

  it('withholds a stored certificate, lets its key not return, and burns no id', async () => {
    const { ca, operator, during, id, join, joined, returnRequest } = await setUp(withOwnId)
    during.set('append', async () => await operator.revoke(id))
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
    await expect(ca.renew(returnRequest, noPeer)).rejects.toThrowCode('NODE_EVICTED')
    expect(await joined()).toMatchObject([{ nodeId: OWN_ID, tokenId: id }])

    const { token } = await operator.create({ role: 'worker' })
    expect(await join({ token })).toEqual(CERTIFICATE)
    expect(await ca.renew(returnRequest, noPeer)).toContain('BEGIN CERTIFICATE')
  })

  it('refuses a return that arrives before the certificate is withheld', async () => {
    const { ca, operator, during, id, join, returnRequest } = await setUp(withOwnId)
    let returned: Promise<unknown> | undefined
    during.set('append', async () => {
      await operator.revoke(id)
      // The join's last read of the tokens is slow, so the return passes it.
      during.set('read of the tokens', async () => {
        returned = ca.renew(returnRequest, noPeer).catch((error: unknown) => error)
        await Promise.race([returned, pause(200)])
      })
    })
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
    expect(await returned).toHaveProperty('code', expect.stringMatching(/TOKEN_REVOKED|NODE_EVICTED/))
  })

  it("admits the machine if the host's own redeem has revoked it", async () => {
    const { join } = await setUp((tokens) => ({
      redeem: async (...given) => {
        const grant = await tokens.redeem(...given)
        void tokens.revoke(grant.tokenId)
        return grant
      },
    }))
    expect(await join()).toEqual(CERTIFICATE)
  })

  it("needs no further read of the tokens after the host's own redeem has revoked it", async () => {
    const { during, join } = await setUp((tokens) => ({
      redeem: async (...given) => {
        const grant = await tokens.redeem(...given)
        await tokens.revoke(grant.tokenId)
        during.set('read of the tokens', outage)
        return grant
      },
    }))
    expect(await join()).toEqual(CERTIFICATE)
  })

  it.for(Object.entries(WRAPPERS))('may be hidden by an outage, so a server with %s signs later', async ([, wrap]) => {
    const { during, join, joined } = await setUp(wrap)
    during.set('signer', async () => during.set('read of the tokens', outage))
    expect(await join()).toEqual({})
    expect(await joined()).toEqual([])
    expect(await join()).toEqual(CERTIFICATE)
  })

  it('is not assumed if a host with its own redeem closes the tokens', async () => {
    const { tokens, operator, during, join } = await setUp(withOwnId)
    during.set('signer', async () => await Promise.all([tokens.close(), operator.close()]))
    expect(await join()).toEqual(CERTIFICATE)
  })

  it('is noticed through other open tokens after the host has closed the first', async () => {
    const { tokens, operator, during, id, join } = await setUp(withOwnId)
    during.set('signer', async () => {
      await tokens.close()
      await operator.revoke(id)
    })
    expect(await join()).toEqual({ code: 'TOKEN_REVOKED' })
  })

  it('leaves the decision to a host with its own transport', async () => {
    const { ca, tokens, id, token, csr } = await setUp()
    const grant = await tokens.redeem(token, { csr })
    await tokens.revoke(id)
    expect(await ca.sign(csr, grant)).toContain('BEGIN CERTIFICATE')
  })

  it('needs no tokens for a credential of the host', async () => {
    const grant = { nodeId: OWN_ID, role: 'worker', tokenId: 'job-17' } as const
    const { tokens, join } = await setUp((block) => ({ ...block, redeem: async () => grant }))
    await tokens.close()
    expect(await join()).toEqual(CERTIFICATE)
  })
})

describe('an old image that repeats its join', () => {
  it.for(Object.entries(WRAPPERS))('is refused after a renewal if the server has %s', async ([, wrap]) => {
    const { ca, join, joined } = await setUp(wrap)
    const first = await join()
    expect(await join()).toEqual(first)
    const { nodeId } = (await joined())[0]!
    await ca.sign(await newCsr(), { nodeId, role: 'worker' })
    await ca.setRole(nodeId, 'manager')
    expect(await join()).toEqual({ code: 'RECOVERY_KEY_SUPERSEDED' })
  })

  it("is refused at a host's own transport, which may still renew with the grant", async () => {
    const { ca, tokens, token, csr } = await setUp()
    const grant = await tokens.redeem(token, { csr })
    await ca.sign(csr, grant)
    await ca.sign(await newCsr(), grant)
    await expect(ca.sign(csr, await tokens.redeem(token, { csr }))).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
  })

  it.for(['DER', 'trimmed PEM'])('is refused if the host redeems %s, and signs the parsed request', async (form) => {
    const { ca, tokens, token, csr } = await setUp()
    const request = parseCsr(csr)
    const redeem = async () => await tokens.redeem(token, { csr: form === 'DER' ? request.der : request.pem.trim() })
    const grant = await redeem()
    await ca.sign(request, grant)
    await ca.sign(await newCsr(), grant)
    await expect(ca.sign(request, await redeem())).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
  })

  it('differs from a node that still has its key, and gets a new certificate after a change of role', async () => {
    const { ca, join, joined } = await setUp()
    const first = await join()
    await ca.setRole((await joined())[0]!.nodeId, 'manager')
    const second = await join()
    expect(second).toEqual(CERTIFICATE)
    expect(second).not.toEqual(first)
  })

  it("differs from a machine that is installed again with the host's own id", async () => {
    const { join } = await setUp(withOwnId)
    await join()
    expect(await join({ csr: await newCsr() })).toEqual(CERTIFICATE)
  })
})
