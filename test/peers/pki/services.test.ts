// nginx with the settings of docs/guides/services.md, and clients that know nothing of Leastwise.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { Agent } from 'node:https'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { call, filesOf, openReplica, openWorker } from '../../blocks/machine/services/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/guides/services.md'), 'utf8')
const SCRIPT = blocks(PAGE).find(({ flags }) => flags.includes('nginx.sh'))!.text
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
