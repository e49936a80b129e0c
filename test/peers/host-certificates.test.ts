// Stock clients get only the root. Each test maps its names to loopback, without DNS.
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openIdentity } from '@leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { openServer } from '../identity/blocks/protocol/support.ts'
import { HOST, hosts, serveHost, signPair, visit, watchPairs } from '../identity/hosts/support.ts'
import { tempDir } from '../support/temp-dir.ts'
import sample from '../vectors/identity/host-certificate.json' with { type: 'json' }
import { formerRelease, lacksFormerRelease } from './support/former-release.ts'
import { freePort } from './support/free-port.ts'
import { describePeer, needs, program } from './support/needs.ts'
import { startPostgres } from './support/postgres.ts'
import { BUILD_LIMIT_MS, installProject } from './support/user-project.ts'
import { startNginx } from './support/web-proxies.ts'

const WRONG = 'other.internal'

/** Runs a program without the proxies and roots of the environment, and returns all its output. */
const runIn =
  (directory: string) =>
  async (file: string, args: readonly string[], more = {}): Promise<string> =>
    await new Promise((resolve) => {
      const env = { PATH: process.env['PATH'], HOME: directory, ...more }
      execFile(file, args, { cwd: directory, env, timeout: 120_000 }, (_error, stdout, stderr) =>
        resolve(stdout + stderr),
      )
    })

/** A worker that serves HTTPS, and a directory with `root.pem`. */
async function openService() {
  const [cluster, directory] = [await openServer({ hosts: () => [HOST, '127.0.0.1'] }), tempDir()]
  const { port } = new URL((await serveHost(await cluster.join())).url)
  writeFileSync(join(directory, 'root.pem'), cluster.ca.trustBundle)
  return { ...cluster, directory, port, run: runIn(directory) }
}

describePeer('a host certificate at curl', needs('curl'), () => {
  it('is accepted for its name and its address, and refused for another name', async () => {
    const { port, run } = await openService()
    const get = async (name: string) =>
      await run(program('curl'), [
        '-sS',
        '--cacert',
        'root.pem',
        '--connect-to',
        '::127.0.0.1:',
        `https://${name}:${port}`,
      ])
    expect([await get(HOST), await get('127.0.0.1')]).toEqual(['served', 'served'])
    expect(await get(WRONG)).toContain('no alternative certificate subject name matches')
  })
})

it("Node's fetch accepts a host certificate for its name and its address, and refuses another name", async () => {
  const { port, run } = await openService()
  const script = `const dns = require('node:dns'), { lookup } = dns
    dns.lookup = (_name, ...rest) => lookup('127.0.0.1', ...rest)
    fetch(process.argv[1]).then((response) => response.text(), ({ cause }) => cause.code).then(console.log)`
  const get = async (name: string) =>
    (await run(process.execPath, ['-e', script, `https://${name}:${port}`], { NODE_EXTRA_CA_CERTS: 'root.pem' })).trim()
  expect([await get(HOST), await get('127.0.0.1')]).toEqual(['served', 'served'])
  expect(await get(WRONG)).toBe('ERR_TLS_CERT_ALTNAME_INVALID')
})

describePeer('a host certificate at Python in strict mode', needs('python3'), () => {
  it('is accepted for its name and its address, and refused for another name', async () => {
    const { port, run } = await openService()
    const script = [
      'import socket, ssl, sys, urllib.request',
      'resolve = socket.getaddrinfo',
      "socket.getaddrinfo = lambda _name, *rest: resolve('127.0.0.1', *rest)",
      "context = ssl.create_default_context(cafile='root.pem')",
      'context.verify_flags |= ssl.VERIFY_X509_STRICT',
      "print(urllib.request.urlopen(sys.argv[1], context=context).read().decode(), end='')",
    ].join('\n')
    const get = async (name: string) => await run(program('python3'), ['-c', script, `https://${name}:${port}`])
    expect([await get(HOST), await get('127.0.0.1')]).toEqual(['served', 'served'])
    expect(await get(WRONG)).toContain('Hostname mismatch')
  })
})

describePeer('a host certificate at Chromium', needs('chromium', 'certutil'), () => {
  it('is accepted for its name, and refused for another one', async () => {
    const { directory, port, run } = await openService()
    mkdirSync(join(directory, '.pki/nssdb'), { recursive: true })
    for (const words of ['-N --empty-password', '-A -t C,, -n root -i root.pem'])
      expect(await run(program('certutil'), ['-d', 'sql:.pki/nssdb', ...words.split(' ')])).toBe('')
    const rules = `--host-resolver-rules=MAP ${HOST} 127.0.0.1, MAP ${WRONG} 127.0.0.1, MAP * ~NOTFOUND`
    const flags = [
      '--headless',
      '--no-sandbox',
      '--disable-gpu',
      '--no-proxy-server',
      '--disable-background-networking',
      rules,
    ]
    const get = async (name: string) =>
      await run(program('chromium'), [...flags, '--dump-dom', `https://${name}:${port}`])
    expect(await get(HOST)).toContain('>served<')
    expect(await get(WRONG)).toContain('ERR_CERT_COMMON_NAME_INVALID')
  })
})

describePeer('a host certificate at nginx', needs('nginx', 'setpriv'), () => {
  it('is served from one file, and accepted from an upstream only for its name', async () => {
    const { ca, directory, port } = await openService()
    const { cert, key } = await signPair(ca, ['www.internal'])
    for (const name of ['nginx.pem', 'nginx.key']) writeFileSync(join(directory, name), cert + key, { mode: 0o600 })
    const locations = [HOST, WRONG].map(
      (name) => `location /${name} {
        proxy_pass https://127.0.0.1:${port}; proxy_ssl_name ${name};
        proxy_ssl_verify on; proxy_ssl_trusted_certificate root.pem; error_log errors.log;
      }`,
    )
    await using nginx = await startNginx(directory, await freePort(), locations.join('\n'))
    const get = async (name: string) =>
      await visit(`https://127.0.0.1:${nginx.port}/${name}`, ca.trustBundle, 'www.internal')
    expect(await get(HOST)).toBe('served')
    expect(await get(WRONG)).toContain('502 Bad Gateway')
    expect(readFileSync(join(directory, 'errors.log'), 'utf8')).toContain(`does not match "${WRONG}"`)
  })
})

describePeer('a host certificate of PostgreSQL at psql with verify-full', needs('initdb', 'pgbouncer', 'psql'), () => {
  it('is accepted for its name, and refused for another one', async () => {
    const [{ ca, run }, postgres] = [await openService(), await startPostgres()]
    onTestFinished(postgres.close)
    const { cert, key } = await signPair(ca)
    await postgres.configure({ 'server.crt': cert, 'server.key': key, 'postgresql.auto.conf': 'ssl = on\n' })
    const target = `hostaddr=127.0.0.1 port=${postgres.port} user=postgres sslmode=verify-full sslrootcert=root.pem gssencmode=disable`
    const query = async (name: string) =>
      await run(program('psql'), ['-Atc', "SELECT 'served'", `host=${name} ${target}`])
    expect(await query(HOST)).toBe('served\n')
    expect(await query(WRONG)).toContain(`does not match host name "${WRONG}"`)
  })
})

describePeer('an identity with a host certificate at the last release', lacksFormerRelease(), () => {
  it('opens from a directory and a store, and keeps its zone', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const [project, { url, newToken }] = [tempDir(), await openServer({ hosts })]
    await installProject(project, [], await formerRelease())
    const options = { directory: tempDir(), unlockKey: generateUnlockKey(), url }
    const worker = await openIdentity({ ...options, token: await newToken({ zone: 'api' }) })
    await watchPairs(worker).finally(worker.close)

    const script = `import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
      const [options, { now, unlockKey, records }] = JSON.parse(process.argv[1])
      const worker = await openIdentity(options)
      await worker.renewNow()
      const [store, clock] = [memoryStore(), createManualClock({ now })]
      for (const [index, record] of records.entries()) await store.append('identity', index, Buffer.from(record, 'base64'))
      const stored = await openIdentity({ store, unlockKey, clock, renew: () => '' })
      console.log(worker.nodeId, worker.zone, stored.zone)
      await Promise.all([worker.close(), stored.close()])`
    const args = ['--input-type=module', '-e', script, JSON.stringify([options, sample])]
    expect(await runIn(project)(process.execPath, args)).toBe(`${worker.nodeId} api api\n`)

    await using upgraded = await openIdentity(options)
    expect(await visit((await serveHost(upgraded)).url, upgraded.trustBundle)).toBe('served')
  })
})
