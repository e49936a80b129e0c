import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createLocalJWKSet, createRemoteJWKSet, decodeJwt, decodeProtectedHeader, jwtVerify } from 'jose'
import type { ManagerEvent, NewTask, NodeEvent, TaskHandler } from 'leastwise'
import { parseSpiffeBundle } from 'leastwise/identity/parts'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../../test/support/until.ts'

const MINUTE_MS = 60_000
const ISSUER = 'https://id.example/tasks'
const SHOP = 'spiffe://prod.example/zone/api/service/shop'
const identity = { jwt: { 'vault.jwt': 'vault' }, certificate: 'svid.pem' }

async function cluster(options: object = { trustDomain: 'prod.example', issuer: ISSUER }, zone = 'api') {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const events: (ManagerEvent | NodeEvent)[] = []
  const onEvent = (event: ManagerEvent | NodeEvent): void => void events.push(event)
  const place = { directory: 'manager', listen: '127.0.0.1:4242', onEvent }
  const manager = await bed.openManager({ ...place, ...options })
  const { token } = await manager.tokens.create({ role: 'worker', zone })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token, onEvent })
  const running = new Map<string, Parameters<TaskHandler>[0]>()
  node.run(async (task, { signal }) => {
    running.set(task.id, task)
    await once(signal, 'abort')
  })
  const create = async (task: Partial<NewTask> = {}) =>
    await manager.tasks.create({ nodeId: node.id, service: 'shop', spec: {}, identity, ...task })
  /** Returns a function that reads the present content of the task's files. */
  const filesOf = async ({ id }: { readonly id: string }) => {
    const task = await until('the start of the task', () => running.get(id) ?? null)
    return (name: string): string => String(task.secret(name))
  }
  const keys = () => createLocalJWKSet(JSON.parse(manager.oidc.documents()['.well-known/jwks.json']) as never)
  const verify = async (jwt: string, known = keys()) =>
    (await jwtVerify(jwt, known, { issuer: ISSUER, audience: 'vault', currentDate: new Date(bed.now()) })).payload
  const reopen = async () => await bed.openManager(place)
  return { bed, manager, node, events, running, create, filesOf, keys, verify, reopen }
}

const splitCertificates = (pem: string): X509Certificate[] =>
  pem.split(/(?=-----BEGIN)/).map((one) => new X509Certificate(one))

const isIssuedBy = (pem: string, authorities: string): boolean =>
  splitCertificates(authorities).some(({ publicKey }) => new X509Certificate(pem).verify(publicKey))

describe('task identities', () => {
  it("a task gets a JWT-SVID and an X509-SVID that name its zone and service, and are not signed by the cluster's root", async () => {
    const { manager, node, create, filesOf, verify } = await cluster()
    const task = await create({ templates: { 'login.json': '{"jwt":"{{ vault.jwt }}"}' } })
    expect(task.identity).toEqual(identity)
    const read = await filesOf(task)
    const { iat = 0, exp, jti, ...claims } = await verify(read('vault.jwt'))
    expect(claims).toEqual({
      iss: ISSUER,
      sub: SHOP,
      aud: 'vault',
      zone: 'api',
      service: 'shop',
      task: task.id,
      node: node.id,
    })
    expect([exp, typeof jti]).toEqual([iat + 600, 'string'])
    const { pem, current } = await manager.ca.tasks()
    expect(decodeProtectedHeader(read('vault.jwt'))).toEqual({ alg: 'RS256', kid: current, typ: 'JWT' })
    expect(JSON.parse(read('login.json'))).toEqual({ jwt: read('vault.jwt') })

    const certificate = new X509Certificate(read('svid.pem'))
    expect(certificate).toMatchObject({ subject: 'CN=shop.api', subjectAltName: `URI:${SHOP}`, ca: false })
    expect(certificate.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'])
    expect(certificate.checkPrivateKey(createPrivateKey(read('svid.pem')))).toBe(true)
    expect([isIssuedBy(read('svid.pem'), pem), isIssuedBy(read('svid.pem'), manager.trustBundle)]).toEqual([
      true,
      false,
    ])

    const { bundle } = manager.ca.bundle()
    expect(parseSpiffeBundle(bundle).roots).toHaveLength(3)
    expect(bundle.match(/"use":"jwt-svid"/g)).toHaveLength(2)
    expect(await manager.nodes.blastRadius(node.id)).toContainEqual(
      expect.objectContaining({ kind: 'task-identity', id: 'shop', command: ['oidc', 'rotate', '--all'] }),
    )
  })

  it("a task's identity is renewed after half of its lifetime, and an expired identity is renewed when the node reconnects", async () => {
    const { bed, node, events, create, filesOf, verify } = await cluster()
    const read = await filesOf(await create())
    const [jwt, pem] = [read('vault.jwt'), read('svid.pem')]
    await bed.advance(4 * MINUTE_MS)
    expect(read('vault.jwt')).toBe(jwt)
    await bed.advance(1.5 * MINUTE_MS)
    expect([read('vault.jwt') === jwt, read('svid.pem') === pem]).toEqual([false, true])
    await bed.advance(25 * MINUTE_MS)
    expect(new X509Certificate(read('svid.pem')).checkPrivateKey(createPrivateKey(pem))).toBe(false)
    await bed.advance(24 * 60 * MINUTE_MS)
    await verify(read('vault.jwt'))

    const restore = bed.disconnect(node)
    const waiting = await create()
    events.length = 0
    await bed.advance(11 * MINUTE_MS)
    await expect(verify(read('vault.jwt'))).rejects.toThrow('exp')
    expect(events).toContainEqual(expect.objectContaining({ event: 'secrets-delayed', code: 'MANAGER_UNREACHABLE' }))
    restore()
    await bed.advance(MINUTE_MS)
    await until('a valid JWT', async () => await verify(read('vault.jwt')).catch(() => null))
    await verify((await filesOf(waiting))('vault.jwt'))
  })

  it('a signing key rotation gives a task a new identity at once, and public keys exported before the rotation verify that identity', async () => {
    const { bed, manager, events, create, filesOf, keys, verify, reopen } = await cluster()
    const read = await filesOf(await create())
    // These files are more than a worker asks for at once.
    const jwt = Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`${at}.jwt`, 'vault']))
    const readMany = await filesOf(await create({ identity: { jwt } }))
    const [exported, before, oldJwt, oldPem] = [keys(), await manager.ca.tasks(), read('vault.jwt'), read('svid.pem')]
    const { sequence } = manager.ca.bundle()
    const signedBy = async (id: string) =>
      await until(
        `the keys ${id}`,
        () =>
          decodeProtectedHeader(read('vault.jwt')).kid === id &&
          new X509Certificate(read('svid.pem')).issuer.endsWith(id),
      )

    expect(await manager.oidc.rotate()).toMatchObject({ former: before.current, current: before.next })
    await signedBy(before.next)
    await verify(read('vault.jwt'), exported)
    await verify(oldJwt)
    expect([isIssuedBy(read('svid.pem'), before.pem), isIssuedBy(oldPem, (await manager.ca.tasks()).pem)]).toEqual([
      true,
      true,
    ])
    expect(manager.ca.bundle().sequence).toBeGreaterThan(sequence)
    await expect(manager.oidc.rotate()).rejects.toThrowCode('TASK_KEYS_IN_USE')

    const fresh = await manager.oidc.rotate({ all: true })
    await signedBy(fresh.current)
    await until('all files', () =>
      Object.keys(jwt).every((name) => decodeProtectedHeader(readMany(name)).kid === fresh.current),
    )
    await expect(verify(oldJwt)).rejects.toThrow('no applicable key')
    expect(events).toContainEqual(
      expect.objectContaining({ event: 'task-keys-changed', keyId: fresh.current, all: true }),
    )

    const documents = manager.oidc.documents()
    await manager.close()
    expect((await reopen()).oidc.documents()).toEqual(documents)
    await bed.advance(6 * MINUTE_MS)
    expect((decodeJwt(read('vault.jwt')).exp ?? 0) * 1000).toBeGreaterThan(bed.now() + 5 * MINUTE_MS)
  })

  it.each(['tasks.remove', 'services.remove', 'the history limit'])(
    'when %s removes a task, blastRadius lists its identity and its signing key is kept until the identity expires',
    async (how) => {
      const { bed, manager, node, running, create } = await cluster()
      const work = { spec: {}, identity: { jwt: identity.jwt } }
      if (how === 'tasks.remove') await create(work)
      else if (how === 'services.remove') await manager.services.apply({ name: 'shop', ...work })
      else {
        node.run('end', () => undefined)
        await manager.settings.update({ taskHistory: 1 })
      }
      await bed.advance(15 * MINUTE_MS)
      if (how === 'tasks.remove') await manager.tasks.remove([...running.keys()].join())
      else if (how === 'services.remove') await manager.services.remove('shop')
      else
        for (const more of [{ service: 'shop', identity: work.identity }, {}])
          await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, handler: 'end', ...more })).id)
      expect(manager.tasks.list().filter((task) => task.identity !== undefined)).toEqual([])
      const exposed = async () =>
        (await manager.nodes.blastRadius(node.id)).flatMap(({ kind, id }) => (kind === 'task-identity' ? [id] : []))
      await manager.oidc.rotate()
      await bed.advance(9 * MINUTE_MS)
      expect(await exposed()).toEqual(['shop'])
      await expect(manager.oidc.rotate()).rejects.toThrowCode('TASK_KEYS_IN_USE')
      await bed.advance(2 * MINUTE_MS)
      expect(await exposed()).toEqual([])
      await manager.oidc.rotate()
    },
  )

  it("a task's certificate and private key are masked in result messages, and each service copy gets a certificate", async () => {
    const { manager, node } = await cluster({ trustDomain: 'prod.example' })
    node.run('print', (task) => {
      const pem = String(task.secret('svid.pem'))
      return { message: `${pem}${pem.slice(pem.indexOf('-----BEGIN PRIVATE'))}` }
    })
    const task = { service: 'shop', handler: 'print', identity: { certificate: 'svid.pem' } }
    const { message } = await manager.tasks.ended((await manager.tasks.create(task, { readyWithinMs: 60_000 })).id)
    expect(message).toBe('***\n-----BEGIN PRIVATE KEY-----\n***\n-----END PRIVATE KEY-----\n')

    const subjects: string[] = []
    node.run('serve', async (copy, { signal }) => {
      subjects.push(new X509Certificate(copy.secret('svid.pem')).subject)
      await once(signal, 'abort')
    })
    await manager.services.apply({ name: 'bank', handler: 'serve', replicas: 2, identity: task.identity })
    await until('two copies', () => subjects.length === 2)
    expect(subjects).toEqual(['CN=bank.api', 'CN=bank.api'])
    await expect(manager.services.apply({ name: 'mail', handler: 'serve', identity })).rejects.toThrowCode(
      'IDENTITY_NOT_CONFIGURED',
    )
  })

  it('tasks.create refuses an "identity" option that is invalid, or that the cluster is not configured to issue', async () => {
    const plain = await cluster({})
    await expect(plain.create()).rejects.toThrowCode('IDENTITY_NOT_CONFIGURED')
    await expect(plain.manager.ca.tasks()).rejects.toThrowCode('IDENTITY_NOT_CONFIGURED')
    expect(() => plain.manager.oidc.documents()).toThrowCode('IDENTITY_NOT_CONFIGURED')
    await expect(cluster({ issuer: ISSUER })).rejects.toThrowCode('IDENTITY_NOT_CONFIGURED')
    for (const issuer of ['http://id.example', 'https://id.example?a', 'https://u@id.example', 'id.example', ''])
      await expect(cluster({ trustDomain: 'prod.example', issuer })).rejects.toThrowCode('ADDRESS_INVALID')

    const { manager, node, create } = await cluster(undefined, 'z'.repeat(40))
    const invalid = [
      {},
      { jwt: { a: '' } },
      { jwt: { a: 'two words' } },
      { jwt: { a: 'certificate' } },
      { jwt: ['vault'] },
      { certificate: true },
      { ...identity, lifetimeMs: 59_000 },
      { ...identity, lifetimeMs: 25 * 60 * MINUTE_MS },
      { ...identity, uid: -1 },
      { ...identity, sub: 'spiffe://prod.example/service/bank' },
    ]
    for (const one of invalid) await expect(create({ identity: one as never })).rejects.toThrowCode('TASK_INVALID')
    await expect(create({ service: 'shop.api' })).rejects.toThrow('the name of a service must have')
    await expect(create({ service: 's'.repeat(24) })).rejects.toThrow('64 characters')
    await expect(create({ identity: { jwt: { a: 'vault' }, certificate: 'a' } })).rejects.toThrowCode(
      'TARGET_DUPLICATE',
    )
    await expect(create({ templates: { 'svid.pem': { text: '', format: 'none' } } })).rejects.toThrowCode(
      'TARGET_DUPLICATE',
    )
    await expect(create({ identity: { certificate: '../a' } })).rejects.toThrow()
    const program = { nodeId: node.id, command: ['true'], identity }
    await expect(manager.tasks.create(program)).rejects.toThrow('give the task a service')
    await expect(manager.tasks.create({ ...program, service: 'shop', env: { A: '{{ vault.jwt }}' } })).rejects.toThrow(
      'never renewed',
    )
    expect(manager.tasks.list()).toEqual([])
  })
})

describe('OIDC discovery', () => {
  it("a standard JWT library can verify a task's JWT through OIDC discovery, and the application still serves its other URL paths", async () => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(() => void server.close())
    const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}/id/`
    const { manager, create, filesOf } = await cluster({ trustDomain: 'prod.example', issuer })
    server.on('request', manager.oidc.handler)
    const found = (await (await fetch(`${issuer}.well-known/openid-configuration`)).json()) as { jwks_uri: string }
    const jwt = (await filesOf(await create()))('vault.jwt')
    const { payload } = await jwtVerify(jwt, createRemoteJWKSet(new URL(found.jwks_uri)), { issuer })
    expect(payload.sub).toBe(SHOP)
    expect(await (await fetch(found.jwks_uri)).text()).not.toMatch(/"[dpq]"/)
    expect((await fetch(found.jwks_uri, { method: 'POST' })).status).toBe(405)
    expect((await fetch(issuer)).status).toBe(404)
    expect((await fetch(new URL('/.well-known/jwks.json', issuer))).status).toBe(404)
    server.on('request', ({ url }, response) => url === '/id/' && response.end('mine'))
    expect(await (await fetch(issuer)).text()).toBe('mine')
    await manager.close()
    expect((await fetch(found.jwks_uri)).status).toBe(503)
  })
})
