// nginx with the settings of examples/recipes/services.md, clients that know nothing of Leastwise, and PostgreSQL.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { Agent } from 'node:https'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { call, filesOf, openReplica, openWorker, serviceOf } from '../../blocks/machine/services/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { createNginxCertificate } from '../support/web-proxies.ts'

const PAGE = readFileSync(join(import.meta.dirname, '../../../examples/recipes/services.md'), 'utf8')
const SCRIPT = blocks(PAGE).find(({ flags }) => flags.includes('nginx/start.sh'))!.text
const HELLO = 'hello from nginx'

describePeer('a service behind nginx', needs('root', 'nginx', 'curl', 'openssl'), () => {
  it('nginx admits only the wanted service, and curl and OpenSSL check its name and its root', async () => {
    const replica = await openReplica()
    const [pay, staging] = [await openWorker(replica), await openWorker(replica, 'staging')]
    const [billing, web, blog] = [await pay.start('billing'), await pay.start('web'), await pay.start('blog')]
    const twin = await staging.start('web', { taskId: 'twin' })
    const port = await freePort()
    await billing.start('sh', ['-c', SCRIPT.replace('8443', String(port))])
    const url = `https://127.0.0.1:${port}`
    const asWeb = { ...filesOf(web), servername: 'billing' }
    await until('nginx', async () => (await call(url, asWeb)) === HELLO)

    // This agent offers the session of its last connection. nginx would answer a resumed one with 403.
    const agent = new Agent({ keepAlive: false })
    for (const _ of [1, 2]) expect(await call(url, { ...asWeb, agent })).toBe(HELLO)
    expect(await call(url, pay.identity.tls({ rejectUnauthorized: false }))).toContain('400')

    const runIn = async (cwd: string, command: string, args: readonly string[]) =>
      (await promisify(execFile)(command, args, { cwd })).stdout
    const files = ['--cert', 'service.pem', '--cacert', 'service-ca.pem']
    const curl = async ({ directory }: typeof web, name: string) =>
      await runIn(directory, 'curl', [
        '-sS',
        '--noproxy',
        '*',
        ...files,
        '--connect-to',
        `::127.0.0.1:${port}`,
        `https://${name}`,
      ])
    expect(await curl(web, 'billing')).toBe(HELLO)
    for (const other of [blog, twin]) expect(await curl(other, 'billing')).toContain('403')
    await expect(curl(web, 'ledger')).rejects.toThrow('ledger')
    const strictCheck = ['verify', '-x509_strict', '-CAfile', 'service-ca.pem', 'service.pem']
    expect(await runIn(web.directory, 'openssl', strictCheck)).toContain('OK')
  })
})

describePeer('a service at PostgreSQL', needs('initdb', 'openssl'), () => {
  it('logs in with its name as the user, also after a rotation with the old bundle, and no node does', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    // The database has the user `app`.
    const task = await worker.start('app')
    const [app, blog] = [await serviceOf(task), await serviceOf(await worker.start('blog'))]
    const [directory, postgres] = [tempDir(), await startPostgres()]
    onTestFinished(postgres.close)
    const trust = { ca: readFileSync(await createNginxCertificate(directory), 'utf8'), host: '127.0.0.1' }
    const { url } = await postgres.createDatabase()
    await postgres.configure({
      'server.crt': trust.ca,
      'server.key': readFileSync(join(directory, 'nginx.key'), 'utf8'),
      'services.pem': await replica.ca.serviceBundle(),
      'postgresql.auto.conf': "ssl = on\nssl_ca_file = 'services.pem'\n",
      'pg_hba.conf': 'hostssl all all 127.0.0.1/32 cert\nhostnossl all all 127.0.0.1/32 trust\n',
    })
    const logIn = async (ssl: object): Promise<string | undefined> => {
      const pool = new pg.Pool({ connectionString: url, ssl }).on('error', () => undefined)
      const query = 'SELECT issuer_dn AS issuer FROM pg_stat_ssl WHERE pid = pg_backend_pid()'
      return (await pool.query<{ issuer: string }>(query).finally(() => pool.end())).rows[0]?.issuer
    }
    const login = app.tls(trust)
    const firstIssuer = await until('TLS in PostgreSQL', async () => await logIn(login).catch(() => null))
    await expect(logIn(blog.tls(trust))).rejects.toThrow('certificate authentication failed')
    await expect(logIn(worker.identity.tls(trust))).rejects.toThrow(/unknown ca|ECONNRESET|EPIPE|terminated/)

    await replica.ca.rotateRoot()
    await until('the end of the rotation', () => replica.ca.nextRoot === null)
    const bundle = await replica.ca.serviceBundle()
    await until('the renewal', () => filesOf(task).ca === bundle && login.cert === filesOf(task).cert)
    expect(await logIn(login)).not.toBe(firstIssuer)
  })
})
