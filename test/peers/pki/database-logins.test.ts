import { spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TLSSocket } from 'node:tls'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { closedAtEnd, memoryCa, newGrant } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { useProject } from '../support/store-project.ts'
import { createNginxCertificate } from '../support/web-proxies.ts'

interface Redis {
  readonly status: string
  readonly stream: TLSSocket
  readonly connect: () => Promise<void>
  readonly disconnect: () => void
  readonly ping: () => Promise<string>
  readonly on: (event: string, listener: (error: Error) => void) => void
}

type Rows = { readonly serial: string }[]
type Call<Result = void> = (query?: string) => Promise<Result>
type Orms = [
  (options: object) => { raw: Call<{ rows: Rows }>; destroy: Call; initialize: () => void },
  { Sequelize: new (options: object) => { query: Call<[Rows]>; close: Call } },
  { DataSource: new (options: object) => { query: Call<Rows>; initialize: Call; destroy: Call } },
]

/** A worker, a worker of another CA, and two ordinary server certificates for 127.0.0.1. */
async function setUp() {
  const open = async () => {
    const [ca, grant] = [await memoryCa(), newGrant()]
    const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    return closedAtEnd(
      await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign }),
    )
  }
  const directory = tempDir()
  const [ca, otherCa] = [await createNginxCertificate(directory), await createNginxCertificate(tempDir())]
  return {
    me: await open(),
    stranger: await open(),
    directory,
    ca: readFileSync(ca, 'utf8'),
    otherCa: readFileSync(otherCa, 'utf8'),
  }
}

describePeer('identity.tls with pg', needs('initdb', 'pgbouncer', 'openssl'), () => {
  const project = useProject(['pg@8.23.1', 'knex@3.3.0', 'sequelize@6.37.8', 'typeorm@1.1.4'])
  const [host, query] = ['127.0.0.1', 'SELECT client_serial AS serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()']

  async function setUpPostgres() {
    const [{ me, stranger, directory, ca, otherCa }, postgres] = [await setUp(), await startPostgres()]
    onTestFinished(postgres.close)
    const { url } = await postgres.createDatabase()
    await postgres.configure({
      'server.crt': ca,
      'server.key': readFileSync(join(directory, 'nginx.key'), 'utf8'),
      'nodes.pem': me.trustBundle,
      'postgresql.auto.conf': "ssl = on\nssl_ca_file = 'nodes.pem'\n",
      'pg_hba.conf': 'hostssl all all 127.0.0.1/32 cert map=nodes\nhostnossl all all 127.0.0.1/32 trust\n',
      'pg_ident.conf': `nodes ${me.nodeId} app\nnodes ${stranger.nodeId} app\n`,
    })
    const poolWith = (ssl: object) => {
      const pool = new pg.Pool({ connectionString: url, ssl, maxUses: 1 }).on('error', () => undefined)
      onTestFinished(() => pool.end())
      return async () => (await pool.query<{ serial: string }>(query)).rows[0]?.serial
    }
    const logIn = poolWith(me.tls({ ca, host }))
    const serial = (): string => String(BigInt(`0x${new X509Certificate(me.certificate).serialNumber}`))
    const first = await until('TLS in PostgreSQL', async () => await logIn().catch(() => null))
    return { me, stranger, ca, otherCa, url, poolWith, logIn, serial, first }
  }

  it('follows renewals through Knex, Sequelize and TypeORM, which may clone their options', async () => {
    const { me, ca, url, serial, first } = await setUpPostgres()
    const { port, username, pathname } = new URL(url)
    const [place, ssl] = [{ host, port: Number(port), database: pathname.slice(1) }, () => me.tls({ ca, host })]
    const [createKnex, { Sequelize }, { DataSource }] = ['knex', 'sequelize', 'typeorm'].map(project.load) as Orms
    const knex = createKnex({ client: 'pg', connection: { ...place, user: username, ssl: ssl() }, pool: { min: 0 } })
    const dialect = { dialect: 'postgres', dialectOptions: { ssl: ssl() }, logging: false }
    const sequelize = new Sequelize({ ...place, ...dialect, username, pool: { maxUses: 1 } })
    const typeorm = new DataSource({ type: 'postgres', ...place, username, ssl: ssl(), extra: { maxUses: 1 } })
    await typeorm.initialize()
    onTestFinished(async () => {
      await Promise.all([knex.destroy(), sequelize.close(), typeorm.destroy()])
    })
    const logIn = async (): Promise<unknown[]> => {
      const rows = [(await knex.raw(query)).rows, (await sequelize.query(query))[0], await typeorm.query(query)]
      await knex.destroy()
      knex.initialize()
      return rows.flat().map((row) => row.serial)
    }
    expect(await logIn()).toEqual([first, first, first])
    await me.renewNow()
    expect([await logIn(), serial() === first]).toEqual([[serial(), serial(), serial()], false])
  })

  it('logs in to PostgreSQL with each new certificate, and refuses a man in the middle', async () => {
    const { me, stranger, ca, otherCa, poolWith, logIn, serial, first } = await setUpPostgres()
    expect(first).toBe(serial())
    await me.renewNow()
    expect([await logIn(), serial() === first]).toEqual([serial(), false])
    await expect(poolWith(me.tls({ ca: otherCa, host }))()).rejects.toThrow(/self.signed/)
    await expect(poolWith(me.tls({ ca, host: 'db.example' }))()).rejects.toThrow(/altnames/)
    await expect(poolWith(stranger.tls({ ca, host }))()).rejects.toThrow(/unknown ca|ECONNRESET|EPIPE/)
    await me.close()
    await expect(logIn()).rejects.toThrow(/requires a valid client certificate/)
  })
})

describePeer('identity.tls with ioredis', needs('redis-server', 'openssl'), () => {
  const project = useProject(['ioredis@6.2.0'])

  it('logs in to Redis with each new certificate, and refuses a man in the middle', async () => {
    const [{ me, stranger, directory, ca, otherCa }, port] = [await setUp(), await freePort()]
    writeFileSync(join(directory, 'nodes.pem'), me.trustBundle)
    const files = ['--tls-cert-file', 'nginx.pem', '--tls-key-file', 'nginx.key', '--tls-ca-cert-file', 'nodes.pem']
    const flags = ['--bind', '127.0.0.1', '--port', '0', '--tls-port', String(port), '--save', '', ...files]
    const server = spawn(program('redis-server'), flags, { cwd: directory, stdio: 'ignore' })
    const exited = once(server, 'exit')
    onTestFinished(async () => {
      server.kill('SIGKILL')
      await exited
    })
    const Client = project.load('ioredis') as new (options: object) => Redis
    /** Each call opens a new connection, and returns the certificate that Redis has accepted on it. */
    const clientWith = (tls: object) => {
      const client = new Client({ host: '127.0.0.1', port, tls, lazyConnect: true, retryStrategy: () => null })
      let failure: unknown
      client.on('error', (error) => (failure = error))
      return async (): Promise<string> => {
        await client.connect().catch((error: unknown) => Promise.reject((failure ?? error) as Error))
        expect(await client.ping()).toBe('PONG')
        const shown = client.stream.getX509Certificate()!.serialNumber
        client.disconnect()
        await until('the end of the connection', () => client.status === 'end')
        return shown
      }
    }
    await until('Redis', async () => await clientWith(me.tls({ ca }))().catch(() => null))
    const [logIn, serial] = [clientWith(me.tls({ ca })), (): string => new X509Certificate(me.certificate).serialNumber]
    const first = await logIn()
    expect(first).toBe(serial())
    await me.renewNow()
    expect([await logIn(), serial() === first]).toEqual([serial(), false])
    await expect(clientWith(me.tls({ ca: otherCa }))()).rejects.toThrow(/self.signed/)
    await expect(clientWith(me.tls({ ca, servername: 'db.example' }))()).rejects.toThrow(/altnames/)
    await expect(clientWith(stranger.tls({ ca }))()).rejects.toThrow(/unknown ca|ECONNRESET|EPIPE|closed/)
  })
})
