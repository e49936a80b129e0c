// What the catalogue's sweep of the environment cannot see: fields with a meaning, programs, modes and proxies.
import { once } from 'node:events'
import { readdirSync, statSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { issueCertificate, parseCertificateChain, verifyPeer } from 'leastwise/identity/parts'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets, startTask } from 'leastwise/secrets/node/parts'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { readStoredTime, withStoredNumbers } from '../../packages/base/src/arguments/stored-fields.ts'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import { ca as authority, HOUR_MS, ports, worker as stranger } from './support/cluster.ts'
import { setVariables, whilePolluted } from './support/environment.ts'
import { isServed, listen } from './support/network.ts'
import { openTenant } from './support/tenant.ts'

it.each([{ zone: 'pay' }, { zones: ['pay'] }])('no decision uses an inherited %j', async (fields) => {
  const { ca, tokens, secrets, me, server, port, token, worker } = await openTenant()
  const arrived = once(server, 'request')
  await isServed(port, worker.clientOptions())
  const [request] = (await arrived) as [IncomingMessage]
  const [peer, { nodeId, clusterId }] = [me.peerOf(request), worker]
  const trust = { ...ports, now: Date.now, clusterId, roots: parseCertificateChain(ca.trustBundle) }
  const grant = { nodeId, clusterId, role: 'worker' } as const
  for (const call of [
    () => me.peerOf(request, { zone: 'pay' }),
    async () => await verifyPeer(parseCertificateChain(worker.certificate), trust),
    async () => await issueCertificate(authority, stranger.csr, { ...grant, lifetimeMs: HOUR_MS }, ports),
    async () => await ca.sign(stranger.csr.pem, grant),
    async () => await tokens.redeem(token),
    async () => await secrets.read(peer, 'card'),
    async () => await secrets.assignments(peer),
    async () => await secrets.grant({ taskId: 'bill', nodeId, files: { card: 'card' } }),
  ])
    await expect(whilePolluted<unknown>(fields, call), String(call)).rejects.toThrow('Object.prototype.zone')

  expect((await ca.node(nodeId))?.zone).toBeUndefined()
  await whilePolluted(fields, async () => await ca.evict(nodeId))
  expect(await ca.node(nodeId)).toBeNull()
})

it("an option may come from the host's own prototype, but not from Object.prototype", async () => {
  const { tokens } = await openTenant()
  const create = async (terms: object) => await tokens.create(Object.assign(terms, { role: 'worker' as const }))
  expect(await whilePolluted({ uses: 100 }, async () => await create({}))).toMatchObject({ maxUses: 1 })
  expect(await whilePolluted({ uses: 100 }, async () => await create({ uses: 2 }))).toMatchObject({ maxUses: 2 })
  expect(await create(Object.create({ uses: 3 }) as object)).toMatchObject({ maxUses: 3 })
})

it('no inherited zone outlasts the pollution in a replay or a snapshot', async () => {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(shared)
  const open = async () => {
    const secrets = await openSecrets({ ...shared, ca })
    const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
    for (const block of [secrets, tokens]) onTestFinished(async () => await block.close())
    return { secrets, tokens }
  }
  const first = await open()
  for (const name of ['kept', 'gone']) await first.secrets.put(name, 'value')
  const { token } = await first.tokens.create({ role: 'worker', uses: 2 })
  const replayed = await whilePolluted({ zone: 'pay', zones: ['pay'] }, async () => {
    await first.secrets.remove('gone')
    return await open()
  })
  for (const { secrets, tokens } of [replayed, await open()]) {
    expect((await secrets.list()).map(({ zones }) => zones)).toEqual([undefined])
    expect(await tokens.redeem(token)).not.toHaveProperty('zone')
  }
})

it('a certificate gets no inherited lifetime', async () => {
  await using ca = await openCa({ store: memoryStore(), lifetimeMs: HOUR_MS })
  const grant = { nodeId: stranger.peer.nodeId, role: 'worker' } as const
  const chain = await whilePolluted({ lifetimeMs: 100 * HOUR_MS }, async () => await ca.sign(stranger.csr.pem, grant))
  expect(parseCertificateChain(chain)[0]?.notAfter).toBeLessThan(Date.now() + 2 * HOUR_MS)
})

it('a journal opens with a key that is read-only in Object.prototype', async () => {
  const event = [{ frozen: { count: 1 } }, new Map([['frozen', 1]])]
  const options = {
    store: memoryStore(),
    unlockKey: generateUnlockKey(),
    initial: {},
    evolve: (_: object, next: object) => next,
  }
  Reflect.defineProperty(Object.prototype, 'frozen', { value: 0, configurable: true })
  onTestFinished(() => void Reflect.deleteProperty(Object.prototype, 'frozen'))
  await using journal = await openJournal(options)
  await journal.append(event)
  await using again = await openJournal(options)
  expect(again.state).toEqual(event)
})

it('a program gets no inherited variable', requires('POSIX'), async () => {
  const args = ['-c', 'test "$OWN$POLLUTED" = own']
  const plan = { level: 'directory', command: '/bin/sh', args, env: { OWN: 'own' }, cwd: '/' }
  const task = await whilePolluted({ POLLUTED: 'yes' }, async () => await startTask(plan as never))
  expect(await task.exited).toMatchObject({ code: 0 })
})

it.each([
  ['America/St_Johns', '2030-01-01 12:00:00', '2030-01-01T15:30:00Z'],
  ['Asia/Kathmandu', '2030-01-01T12:00:00.000', '2030-01-01T06:15:00Z'],
  ['America/St_Johns', '2030-01-01T12:00:00Z', '2030-01-01T12:00:00Z'],
  ['America/St_Johns', '2030-01-01 12:00:00+02', '2030-01-01T10:00:00Z'],
  ['UTC', '2030-01-01 12:00:00', '2030-01-01T12:00:00Z'],
])('in %s, the stored time %s means %s', (zone, at, meant) => {
  using _zone = setVariables({ TZ: zone })
  expect(readStoredTime(at)).toBe(Date.parse(meant))
  expect(withStoredNumbers({ at }, ['at'])).toEqual({ at: Date.parse(meant) })
})

it('each file is private under the umask 000', requires('POSIX'), async () => {
  const [home, umask] = [tempDir(), process.umask(0)]
  onTestFinished(() => void process.umask(umask))
  const at = (name: string) => ({ directory: join(home, name, 'state'), unlockKey: generateUnlockKey() })
  await using ca = await openCa(at('ca'))
  await using _me = await openIdentity({ ...at('me'), ca })
  await using _journal = await openJournal({ ...at('journal'), initial: 0, evolve: () => 0 })
  const modeOf = (name: string) => statSync(join(home, name), { throwIfNoEntry: false })?.mode ?? 0
  expect(readdirSync(home, { recursive: true, encoding: 'utf8' }).filter((name) => modeOf(name) & 0o077)).toEqual([])
})

it('a worker sends nothing to the proxy of the environment', async () => {
  const onConnection = vi.fn()
  const proxy = `http://127.0.0.1:${await listen(createServer(onConnection))}`
  using _proxy = setVariables({ https_proxy: proxy, HTTPS_PROXY: proxy, ALL_PROXY: proxy, no_proxy: '', NO_PROXY: '' })
  await (await openTenant()).worker.renewNow()
  expect(onConnection).not.toHaveBeenCalled()
})
