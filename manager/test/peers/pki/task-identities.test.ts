import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { decodeProtectedHeader } from 'jose'
import { type Manager, type Node, openManager, openNode, type TaskHandler } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { createNginxCertificate, startNginx } from '../../../../test/peers/support/web-proxies.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { startEtcd } from '../../../examples/demo/etcd-members.ts'
import { createTestClock } from '../../../packages/cluster/src/testing/test-clock.ts'
import { openNodeWithDependencies } from '../../../packages/runner/src/open-node.ts'
import { etcdOptions } from '../support/etcd-options.ts'
import { replicasOn } from '../support/replicas.ts'
import { startVault } from '../support/vault-logins.ts'

type RunningTask = Parameters<TaskHandler>[0]

const DOMAIN = { trustDomain: 'prod.example', issuer: 'https://id.example' }
const identity = { jwt: { 'vault.jwt': 'vault' }, certificate: 'svid.pem' }

/** Returns a function that starts a task of a service. The task runs until it is stopped. */
function serveTasks(node: Node) {
  const running = new Map<string, RunningTask>()
  node.run(async (task, { signal }) => {
    running.set(task.id, task)
    await once(signal, 'abort')
  })
  return async ({ tasks }: Manager, service: string): Promise<RunningTask> => {
    const { id } = await tasks.create({ nodeId: node.id, service, spec: {}, identity })
    return await until('the start of the task', () => running.get(id) ?? null)
  }
}

async function untilSignedBy(keyId: string, task: RunningTask): Promise<void> {
  await until(
    `the keys ${keyId}`,
    () =>
      decodeProtectedHeader(String(task.secret('vault.jwt'))).kid === keyId &&
      new X509Certificate(task.secret('svid.pem')).issuer.endsWith(keyId),
  )
}

describePeer(
  'identities of tasks',
  needs('vault', 'nginx', 'initdb', 'pgbouncer', 'psql', 'openssl', 'setpriv', 'etcd'),
  () => {
    let postgres: TestPostgres
    beforeAll(async () => {
      postgres = await startPostgres()
    })
    afterAll(async () => {
      await postgres.close()
    })

    it('log one service in to Vault, PostgreSQL and nginx, across a renewal and a rotation', async () => {
      const directory = tempDir()
      const at = (name: string): string => join(directory, name)
      const discovery = createServer().listen(0, '127.0.0.1')
      onTestFinished(() => void discovery.close())
      await once(discovery, 'listening')
      const issuer = `http://127.0.0.1:${(discovery.address() as AddressInfo).port}`
      await using manager = await openManager({ directory: at('manager'), listen: '127.0.0.1:0', ...DOMAIN, issuer })
      discovery.on('request', manager.oidc.handler)

      // Each server gets the CAs once, before the rotation.
      const { pem: authorities } = await manager.ca.tasks()
      const serverCertificate = readFileSync(await createNginxCertificate(directory), 'utf8')
      const { url } = await postgres.createDatabase()
      await postgres.configure({
        'server.crt': serverCertificate,
        'server.key': readFileSync(at('nginx.key'), 'utf8'),
        'tasks-ca.pem': authorities,
        'postgresql.auto.conf': "ssl = on\nssl_ca_file = 'tasks-ca.pem'\n",
        'pg_hba.conf': 'hostssl all all 127.0.0.1/32 cert map=tasks\nhostnossl all all 127.0.0.1/32 trust\n',
        'pg_ident.conf': 'tasks shop.api app\n',
      })
      writeFileSync(at('tasks-ca.pem'), authorities)
      const verifying = 'ssl_client_certificate tasks-ca.pem; ssl_verify_client on;'
      const check = 'location / { if ($ssl_client_s_dn != "CN=shop.api") { return 403; } return 204; }'
      await using nginx = await startNginx(directory, await freePort(), `${verifying} ${check}`)
      const vault = await startVault(directory, issuer)

      const askNginx = async (pem: Buffer): Promise<boolean> => {
        const request = get({
          host: '127.0.0.1',
          port: nginx.port,
          ca: serverCertificate,
          cert: pem,
          key: pem,
          agent: false,
        })
        const [response] = (await once(request, 'response')) as [IncomingMessage]
        return response.resume().statusCode === 204
      }
      const env = { PGSSLMODE: 'require', PGSSLCERT: '/run/secrets/svid.pem', PGSSLKEY: '/run/secrets/svid.pem' }
      const logIn = async (task: RunningTask) => ({
        vault: await vault.logIn(String(task.secret('vault.jwt'))),
        nginx: await askNginx(task.secret('svid.pem')),
        postgres: (await task.spawn(program('psql'), ['-XAtc', 'SELECT 1', url], { env })).code === 0,
      })
      const [ALL, NONE] = [true, false].map((one) => ({ vault: one, nginx: one, postgres: one }))

      // Only the worker's clock is moved, so the servers see new files at their own time.
      const clock = createTestClock()
      const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
      await using node = await openNodeWithDependencies(
        { directory: at('node'), managers: [manager.address], token },
        { clock },
      )
      const start = serveTasks(node)
      const [shop, bank] = [await start(manager, 'shop'), await start(manager, 'bank')]
      expect([await logIn(shop), await logIn(bank)]).toEqual([ALL, NONE])

      const first = ['vault.jwt', 'svid.pem'].map((name) => [name, String(shop.secret(name))] as const)
      await clock.advance(31 * 60_000, { next: () => Infinity, done: () => Promise.resolve() })
      await until('the renewal', () => first.every(([name, content]) => String(shop.secret(name)) !== content))
      expect(await logIn(shop)).toEqual(ALL)

      const { current } = await manager.oidc.rotate()
      expect(await logIn(shop)).toEqual(ALL)
      for (const task of [shop, bank]) await untilSignedBy(current, task)
      expect([await logIn(shop), await logIn(bank)]).toEqual([ALL, NONE])

      // A copy of the files outlives the eviction of the node, until it expires or the keys are replaced.
      const copy = String(shop.secret('vault.jwt'))
      await manager.nodes.evict(node.id)
      expect(await node.closed).toBe('evicted')
      expect(() => shop.secret('vault.jwt')).toThrow()
      expect(await vault.logIn(copy)).toBe(true)
      await manager.oidc.rotate({ all: true })
      expect([await vault.configure(), await vault.logIn(copy)]).toEqual([true, false])
    })

    it('come from the same keys at each replica', async () => {
      const { open, joinWorker } = await replicasOn(postgres)
      const [first, second] = await Promise.all([open(DOMAIN), open(DOMAIN)])
      const task = await serveTasks(await joinWorker(first))(second, 'shop')
      const keys = await second.oidc.rotate()
      await untilSignedBy(keys.current, task)
      await first.sync()
      expect(first.oidc.documents()).toEqual(second.oidc.documents())
      expect(await first.ca.tasks()).toMatchObject(keys)
    })

    it('get new keys when a manager that could read them in etcd is removed', async () => {
      const directory = tempDir()
      const etcd = await startEtcd(directory)
      try {
        const shared = { listen: '127.0.0.1:0', log: etcdLog(etcdOptions(etcd.managerArguments)) }
        await using first = await openManager({ directory: join(directory, 'm1'), ...shared, ...DOMAIN })
        const joinAs = async (role: 'manager' | 'worker') => ({
          directory: join(directory, role),
          managers: [first.address] as const,
          token: (await first.tokens.create({ role })).token,
        })
        await using second = await openManager({ ...shared, ...(await joinAs('manager')) })
        await using node = await openNode(await joinAs('worker'))
        const task = await serveTasks(node)(second, 'shop')
        const before = await second.ca.tasks()
        expect(second.oidc.documents()).toEqual(first.oidc.documents())

        const steps = await first.nodes.blastRadius(second.id, { change: true })
        expect(steps).toContainEqual(expect.objectContaining({ kind: 'task-identity', id: 'keys', done: true }))
        const published = () => first.oidc.documents()['.well-known/jwks.json']
        for (const id of [before.current, before.next]) expect(published()).not.toContain(id)
        await until('new keys', () => published().includes('kid'))
        await untilSignedBy((await first.ca.tasks()).current, task)
      } finally {
        await etcd.close()
      }
    })
  },
)
