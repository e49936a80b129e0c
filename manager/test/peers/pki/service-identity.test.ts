import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { openManager, type ServiceIdentity } from 'leastwise'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { createNginxCertificate } from '../../../../test/peers/support/web-proxies.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { openAgentWithDependencies } from '../../../packages/agent/src/api/open-with-dependencies.ts'
import { createTestClock } from '../../../packages/cluster/src/testing/test-clock.ts'
import { replicasOn } from '../support/replicas.ts'
import { startVault } from '../support/vault-logins.ts'

const trustDomain = 'prod.example'
const SHOP = { service: 'shop', zone: 'api' }

describePeer('identities of agents', needs('vault', 'initdb', 'pgbouncer', 'psql', 'openssl', 'setpriv'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  it('log one service in to PostgreSQL and Vault, across two renewals and a rotation, until its revocation', async () => {
    const directory = tempDir()
    const discovery = createServer().listen(0, '127.0.0.1')
    onTestFinished(() => void discovery.close())
    await once(discovery, 'listening')
    const issuer = `http://127.0.0.1:${(discovery.address() as AddressInfo).port}`
    await using manager = await openManager({
      directory: join(directory, 'manager'),
      listen: '127.0.0.1:0',
      trustDomain,
      issuer,
    })
    discovery.on('request', manager.oidc.handler)
    for (const service of ['shop', 'bank']) await manager.identities.grant({ ...SHOP, service, audiences: ['vault'] })

    const ca = readFileSync(await createNginxCertificate(directory), 'utf8')
    const { url } = await postgres.createDatabase()
    await postgres.configure({
      'server.crt': ca,
      'server.key': readFileSync(join(directory, 'nginx.key'), 'utf8'),
      'tasks-ca.pem': (await manager.ca.tasks()).pem,
      'postgresql.auto.conf': "ssl = on\nssl_ca_file = 'tasks-ca.pem'\n",
      'pg_hba.conf': 'hostssl all all 127.0.0.1/32 cert map=tasks\nhostnossl all all 127.0.0.1/32 trust\n',
      'pg_ident.conf': 'tasks shop.api app\n',
    })
    const vault = await startVault(directory, issuer)

    // Only the agent's clock is moved, so the servers see new certificates and JWTs at their own time.
    const clock = createTestClock()
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    const place = { directory: join(directory, 'agent'), managers: [manager.address], token } as const
    await using agent = await openAgentWithDependencies('openAgent', place, { clock })
    const [shop, bank] = [await agent.identity('shop'), await agent.identity('bank')]
    const connectAs = (identity: ServiceIdentity) => {
      const pool = new pg.Pool({ connectionString: url, ssl: identity.tls({ ca, host: '127.0.0.1' }), maxUses: 1 })
      pool.on('error', () => undefined)
      onTestFinished(() => pool.end())
      const query = 'SELECT client_serial AS serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()'
      return async () => (await pool.query<{ serial: string }>(query)).rows[0]?.serial
    }
    const [queryAsShop, queryAsBank] = [connectAs(shop), connectAs(bank)]
    const [serials, jwts] = [new Set(), new Set()]
    const logIn = async (): Promise<void> => {
      const jwt = await shop.jwt('vault')
      expect([await vault.logIn(jwt), await vault.logIn(await bank.jwt('vault'))]).toEqual([true, false])
      await expect(queryAsBank()).rejects.toThrow('certificate authentication failed')
      serials.add(await queryAsShop())
      jwts.add(jwt)
    }

    await logIn()
    const options = shop.tls()
    for (let renewals = 0; renewals < 2; renewals += 1) {
      const { cert } = options
      // The clock stops at the renewal, so that the request does not reach its time limit.
      await clock.advance(30 * 60_000, { next: () => Infinity, done: () => Promise.resolve() })
      await until('the renewal', () => options.cert !== cert)
      await logIn()
    }
    const { current } = await manager.oidc.rotate()
    await logIn()
    await until('the new keys', () => new X509Certificate(options.cert).issuer.endsWith(current))
    await logIn()
    expect([serials.size, jwts.size]).toEqual([4, 4])

    await manager.identities.revoke(SHOP)
    await until('the revocation', () => options.cert === '')
    await expect(queryAsShop()).rejects.toThrow('requires a valid client certificate')
  })

  it('are granted and revoked at one replica for an agent of another', async () => {
    const { open } = await replicasOn(postgres)
    const settings = { trustDomain, issuer: 'https://id.example' }
    const [first, second] = await Promise.all([open(settings), open(settings)])
    const { token } = await first.tokens.create({ role: 'worker', zone: 'api' })
    await using agent = await openAgentWithDependencies(
      'openAgent',
      { directory: tempDir(), managers: [first.address], token },
      {},
    )
    await second.identities.grant({ ...SHOP, audiences: ['vault'] })
    const shop = await agent.identity('shop')
    const options = shop.tls()
    await second.identities.revoke(SHOP)
    await expect(shop.jwt('vault')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
    await until('the revocation', () => options.cert === '')
  })
})
