import { createPrivateKey, X509Certificate } from 'node:crypto'
import { createLocalJWKSet, decodeJwt, decodeProtectedHeader, jwtVerify } from 'jose'
import type { ManagerEvent, NodeEvent } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../test/support/until.ts'

const MINUTE_MS = 60_000
const ISSUER = 'https://id.example'
const SHOP_ID = 'spiffe://prod.example/zone/api/service/shop'
const SHOP = { service: 'shop', zone: 'api' }

async function openCluster(options: object = { trustDomain: 'prod.example', issuer: ISSUER }) {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const events: (ManagerEvent | NodeEvent)[] = []
  const onEvent = (event: ManagerEvent | NodeEvent): void => void events.push(event)
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242', onEvent, ...options })
  const join = async (zone?: string) => {
    const { token } = await manager.tokens.create({ role: 'worker', ...(zone === undefined ? {} : { zone }) })
    return await bed.openAgent({ directory: zone ?? 'no-zone', managers: [manager.address], token, onEvent })
  }
  return { bed, manager, events, join }
}

async function openShop() {
  const cluster = await openCluster()
  await cluster.manager.identities.grant({ ...SHOP, audiences: ['vault'] })
  const agent = await cluster.join('api')
  return { ...cluster, agent, shop: await agent.identity('shop') }
}

describe('agent.identity', () => {
  it('gives a certificate and JWTs that a node of another zone verifies with its bundle', async () => {
    const { bed, manager, agent, shop, events, join } = await openShop()
    const bundle = await (await join('web')).identityBundle()
    expect(bundle).toEqual(shop.bundle)
    expect(bundle).toMatchObject({ trustDomain: 'prod.example', issuer: ISSUER, ca: (await manager.ca.tasks()).pem })
    const [jwt = '', ...others] = await Promise.all(Array.from({ length: 1000 }, async () => await shop.jwt('vault')))
    expect(new Set(others)).toEqual(new Set([jwt]))
    const { payload } = await jwtVerify(jwt, createLocalJWKSet(bundle.jwks), { currentDate: new Date(bed.now()) })
    expect(payload).toMatchObject({ iss: ISSUER, sub: SHOP_ID, aud: 'vault', ...SHOP, node: agent.id })
    expect(payload).not.toHaveProperty('task')

    const { cert, key, servername } = shop.tls({ servername: 'db' })
    const certificate = new X509Certificate(cert)
    expect([certificate.subject, shop.spiffeId, servername]).toEqual(['CN=shop.api', SHOP_ID, 'db'])
    expect(certificate.checkPrivateKey(createPrivateKey(key))).toBe(true)
    expect(certificate.verify(new X509Certificate(bundle.ca).publicKey)).toBe(true)
    expect(await agent.identity('shop')).toBe(shop)
    expect(events.filter(({ event }) => event === 'identity-issued')).toMatchObject([
      { nodeId: agent.id, spiffeId: SHOP_ID, serial: certificate.serialNumber.toLowerCase() },
      { nodeId: agent.id, spiffeId: SHOP_ID, jti: payload.jti, audience: 'vault' },
    ])
  })

  it('refuses another service, another audience, a node of another zone and a node without a zone', async () => {
    const { agent, shop, join } = await openShop()
    await expect(agent.identity('billing')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    for (const audience of ['cloud', '', 'vault ', 'x'.repeat(1e6)])
      await expect(shop.jwt(audience)).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    for (const zone of ['web', undefined])
      await expect((await join(zone)).identity('shop')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    await expect(agent.identity('../shop')).rejects.toThrowCode('SECRET_REACH_INVALID')
    await expect(shop.jwt(undefined as never)).rejects.toThrow(TypeError)
  })

  it('renews after half of the lifetime, after a key rotation and after a change of the lifetime', async () => {
    const { bed, manager, shop } = await openShop()
    const [options, changes, jwt] = [shop.tls(), shop.watch(), await shop.jwt('vault')]
    const readPems = () => ({ cert: options.cert, key: options.key.toString().trimStart() })
    const first = readPems()
    expect((await changes.next()).value).toEqual({ ...first, bundle: shop.bundle })
    await bed.advance(4 * MINUTE_MS)
    expect(await shop.jwt('vault')).toBe(jwt)
    await bed.advance(MINUTE_MS)
    expect([(await shop.jwt('vault')) === jwt, readPems().key]).toEqual([false, first.key])
    await bed.advance(26 * MINUTE_MS)
    expect((await changes.next()).value).toMatchObject(readPems())
    expect(readPems().key).not.toBe(first.key)

    const { current } = await manager.oidc.rotate()
    await until('a certificate of the new CA', () => new X509Certificate(options.cert).issuer.endsWith(current))
    expect(decodeProtectedHeader(await shop.jwt('vault')).kid).toBe(current)
    expect(shop.bundle.ca).toBe((await manager.ca.tasks()).pem)
    await manager.identities.grant({ ...SHOP, audiences: ['vault'], lifetimeMs: MINUTE_MS })
    await bed.advance(1000)
    const { iat = 0, exp } = decodeJwt(await shop.jwt('vault'))
    expect(exp).toBe(iat + 60)
  })

  it('drops its certificate and JWTs at a revocation, and continues after a new grant', async () => {
    const { manager, agent, shop } = await openShop()
    const [options, changes] = [shop.tls(), shop.watch()]
    await Promise.all([shop.jwt('vault'), changes.next()])
    expect(await manager.identities.revoke(SHOP)).toMatchObject({ revoked: true })
    await expect(changes.next()).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    await expect(shop.jwt('vault')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    await expect(agent.identity('shop')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    expect(() => shop.tls()).toThrowCode('IDENTITY_NOT_GRANTED')
    expect({ ...options }).toEqual({ cert: '', key: '' })
    await manager.identities.grant(SHOP)
    await until('a new certificate', () => options.cert !== '')
    await expect(shop.jwt('vault')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
  })

  it('uses its last JWT during an outage until that expires, and recovers afterwards', async () => {
    const { bed, agent, shop, events } = await openShop()
    const [jwt, options] = [await shop.jwt('vault'), shop.tls()]
    const reconnect = bed.disconnect(agent)
    await bed.advance(9 * MINUTE_MS)
    expect(await shop.jwt('vault')).toBe(jwt)
    await expect(agent.identity('billing')).rejects.toThrowCode('MANAGER_UNREACHABLE')
    await bed.advance(MINUTE_MS)
    await expect(shop.jwt('vault')).rejects.toThrowCode('MANAGER_UNREACHABLE')
    await bed.advance(51 * MINUTE_MS)
    expect(() => shop.tls()).toThrowCode('MANAGER_UNREACHABLE')
    expect(events.filter(({ event }) => event === 'identity-delayed')).toMatchObject([{ code: 'MANAGER_UNREACHABLE' }])
    reconnect()
    await bed.advance(MINUTE_MS)
    await until('a valid certificate', () => Date.parse(new X509Certificate(options.cert).validTo) > bed.now())
    expect(await shop.jwt('vault')).not.toBe(jwt)
  })

  it('still hears of a revocation after a root rotation has renewed the certificate of its node', async () => {
    const { bed, manager, shop, events } = await openShop()
    const options = shop.tls()
    await manager.root.rotate()
    await bed.advance(10 * MINUTE_MS)
    expect(events).toContainEqual(expect.objectContaining({ event: 'renewed' }))
    await manager.identities.revoke(SHOP)
    await until('the revocation', () => options.key === '')
  })

  it('ends with the eviction of its node', async () => {
    const { manager, agent, shop } = await openShop()
    const [options, changes] = [shop.tls(), shop.watch()]
    await Promise.all([shop.jwt('vault'), changes.next()])
    await manager.nodes.evict(agent.id)
    expect([(await changes.next()).done, options.key]).toEqual([true, ''])
    await expect(shop.jwt('vault')).rejects.toThrowCode('NODE_EVICTED')
  })
})

describe('grants of identities', () => {
  it('blast-radius names a granted identity until its certificates expire, also for a removed node', async () => {
    const { bed, manager, agent, join } = await openShop()
    const exposed = async ({ id }: { readonly id: string }) =>
      (await manager.nodes.blastRadius(id)).filter(({ kind }) => kind === 'task-identity').map((step) => step.id)
    expect([await exposed(agent), await exposed(await join('web'))]).toEqual([['shop'], []])
    await manager.identities.revoke(SHOP)
    await manager.nodes.evict(agent.id)
    await bed.advance(59 * MINUTE_MS)
    await manager.identities.grant({ service: 'later', zone: 'api' })
    expect(await exposed(agent)).toEqual(['shop'])
    await bed.advance(2 * MINUTE_MS)
    expect(await exposed(agent)).toEqual([])
  })

  it('a second key rotation waits for the certificates of a grant, even if its lifetime was shortened', async () => {
    const { bed, manager } = await openShop()
    await manager.identities.grant({ ...SHOP, lifetimeMs: MINUTE_MS })
    await manager.oidc.rotate()
    await manager.identities.revoke(SHOP)
    await bed.advance(59 * MINUTE_MS)
    await expect(manager.oidc.rotate()).rejects.toThrowCode('TASK_KEYS_IN_USE')
    await bed.advance(2 * MINUTE_MS)
    await manager.oidc.rotate()
  })

  it('an invalid grant is refused, and stores nothing', async () => {
    const { manager, join } = await openCluster({ trustDomain: 'prod.example' })
    for (const [more, code] of [
      [{ audiences: ['vault'] }, 'IDENTITY_NOT_CONFIGURED'],
      [{ audiences: ['two words'] }, 'USAGE'],
      [{ audiences: Array.from({ length: 17 }, (_, at) => `a${at}`) }, 'USAGE'],
      [{ lifetimeMs: 59_999 }, 'USAGE'],
      [{ service: 's'.repeat(40), zone: 'z'.repeat(24) }, 'USAGE'],
      [{ service: 'shop.api' }, 'SECRET_REACH_INVALID'],
      [{ zone: '' }, 'ZONE_MALFORMED'],
    ] as const)
      await expect(manager.identities.grant({ ...SHOP, ...more })).rejects.toThrowCode(code)
    expect(manager.identities.list()).toEqual([])
    await expect((await join()).identityBundle()).rejects.toThrowCode('IDENTITY_NOT_CONFIGURED')
    await expect((await openCluster({})).manager.identities.grant(SHOP)).rejects.toThrowCode('IDENTITY_NOT_CONFIGURED')
  })
})
