// Stock clients get only the root. Each test maps its names to loopback, without DNS.
import { execFile, execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { issueHostCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import {
  createNodeKey,
  exportPrivateKey,
  generateUnlockKey,
  memoryStore,
  openCa,
  openIdentity,
  systemPorts,
} from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import {
  HOST,
  type HostPair,
  hosts,
  serveHost,
  servePair,
  signPair,
  visit,
  watchPairs,
} from '../../blocks/machine/hosts/support.ts'
import { newCsr } from '../../blocks/machine/support.ts'
import { DOWN, openServer } from '../../blocks/protocol/support.ts'
import { BINDS_NAMES, forgedCa } from '../../packages/identity/support/forged-ca.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { BUILD_LIMIT_MS, installProject, readPage } from '../support/user-project.ts'
import { startNginx } from '../support/web-proxies.ts'

const WRONG = 'other.internal'
const PAGE = readPage('guides/other-software.md')

const verifying = (port: number): string =>
  `hostaddr=127.0.0.1 port=${port} user=postgres sslmode=verify-full sslrootcert=root.pem gssencmode=disable`

/** Issues for 10.0.0.5, below a root with a permitted domain. */
async function issueForAddress(csr: string) {
  const ca = await forgedCa(1, { ...BINDS_NAMES, notBefore: Date.UTC(2020, 0), notAfter: Date.UTC(2049, 0) })
  const grant = { hosts: ['10.0.0.5'], lifetimeMs: 3_600_000 }
  const { pem } = await issueHostCertificate(await openAuthority(ca, systemPorts), csr, grant, systemPorts)
  return { root: ca.certificate.pem, cert: pem }
}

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
  it("is accepted only for its name, and only from the roots that the manual's commands import", async () => {
    const { directory, port, run } = await openService()
    mkdirSync(join(directory, '.pki/nssdb'), { recursive: true })
    const key = createNodeKey()
    const { pem: root } = await selfSignedRoot(key, { ...systemPorts, commonName: 'Example root 2' })
    await using nextCa = await openCa({ store: memoryStore(), root, key: exportPrivateKey(key) })
    const next = new URL(await servePair(await signPair(nextCa)))
    writeFileSync(join(directory, 'new-root.pem'), root)
    const [importOld, importNew, removeOld] = PAGE.match(/(?<=`)certutil [^`]+/g)!
    for (const command of ['certutil -d sql:.pki/nssdb -N --empty-password', importOld, importNew!])
      expect(await run('sh', ['-c', command])).toBe('')
    const rules = `--host-resolver-rules=MAP ${HOST} 127.0.0.1, MAP ${WRONG} 127.0.0.1, MAP * ~NOTFOUND`
    const flags = [
      '--headless',
      '--no-sandbox',
      '--disable-gpu',
      '--no-proxy-server',
      '--disable-background-networking',
      rules,
    ]
    const get = async (name: string, at = port) =>
      await run(program('chromium'), [...flags, '--dump-dom', `https://${name}:${at}`])
    expect(await get(HOST)).toContain('>served<')
    expect(await get(WRONG)).toContain('ERR_CERT_COMMON_NAME_INVALID')
    expect(await run('sh', ['-c', removeOld!])).toBe('')
    expect(await get(HOST, next.port)).toContain('>served<')
    expect(await get(HOST)).toContain('ERR_CERT_AUTHORITY_INVALID')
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
    const target = verifying(postgres.port)
    const query = async (name: string) =>
      await run(program('psql'), ['-Atc', "SELECT 'served'", `host=${name} ${target}`])
    expect(await query(HOST)).toBe('served\n')
    expect(await query(WRONG)).toContain(`does not match host name "${WRONG}"`)
  })
})

describePeer("the manual's listener beside PostgreSQL", needs('root', 'initdb', 'pgbouncer', 'psql'), () => {
  it('gives it each new certificate, in a file that no other user can read', async () => {
    const [{ ca, run }, postgres] = [await openService(), await startPostgres()]
    const directory = mkdtempSync('/tmp/lw-')
    onTestFinished(postgres.close)
    onTestFinished(() => rmSync(directory, { recursive: true }))
    chmodSync(directory, 0o755)
    const file = join(directory, 'host.pem')
    const body = /^await identity.watchHostCertificate\(\(\{ cert, key \}\) => \{$([^]*?)^\}\)/m.exec(PAGE)![1]!
    for (const name of [HOST, 'db.internal']) {
      runInNewContext(body.replaceAll('/etc/ssl', directory), {
        ...(await signPair(ca, [name])),
        ...{ writeFileSync, renameSync, service: 'postgresql', owner: 'nobody' },
        // `configure` reloads the server in place of systemd.
        execFileSync: (command: string, args: string[]) => command === 'systemctl' || execFileSync(command, args),
      })
      await postgres.configure({
        'postgresql.auto.conf': `ssl = on\nssl_cert_file = '${file}'\nssl_key_file = '${file}'\n`,
      })
      const target = `host=${name} ${verifying(postgres.port)}`
      expect(await run(program('psql'), ['-Atc', "SELECT 'served'", target])).toBe('served\n')
      expect(statSync(file).mode & 0o777).toBe(0o600)
    }
  })
})

describePeer('a host certificate at GnuTLS', needs('certtool', 'openssl'), () => {
  it("is accepted for only an address below a root with permitted domains, from the manual's request", async () => {
    const directory = tempDir()
    const run = runIn(directory)
    await run('sh', ['-c', /openssl req -new [^`]+/.exec(PAGE)![0]])
    expect(statSync(join(directory, 'db.key')).mode & 0o777).toBe(0o600)
    const { root, cert } = await issueForAddress(readFileSync(join(directory, 'db.csr'), 'utf8'))
    writeFileSync(join(directory, 'root.pem'), root)
    writeFileSync(join(directory, 'host.pem'), cert)
    const flags = '--verify --load-ca-certificate root.pem --infile host.pem --verify-hostname'.split(' ')
    expect(await run(program('certtool'), [...flags, '10.0.0.5'])).toContain('Chain verification output: Verified')
    expect(await run(program('certtool'), [...flags, '10.0.0.6'])).toContain('does not match')
  })
})

describePeer('host certificates at the last release', lacksFormerRelease(), () => {
  it('are served from the storage of the other release, renewed, and refused as nodes', {
    timeout: 2 * BUILD_LIMIT_MS,
  }, async () => {
    const [project, { url, newToken }] = [tempDir(), await openServer({ hosts })]
    await installProject(project, [], await formerRelease())
    const options = { directory: tempDir(), unlockKey: generateUnlockKey() }
    const worker = await openIdentity({ ...options, url, token: await newToken({ zone: 'api' }) })
    const [ours] = await watchPairs(worker).finally(worker.close)

    // Without a server, a listener can get only the stored certificate.
    const script = `import { parseCertificate, verifyPeer } from 'leastwise/identity'
      import { openIdentity, systemPorts } from 'leastwise/identity/node'
      const [options, urls, { root, cert }] = JSON.parse(process.argv[1])
      const pairs = []
      let worker
      for (const url of urls) {
        worker = await openIdentity({ ...options, url, onRenewalFailed() {} })
        if (pairs.length > 0) await worker.renewNow()
        await worker.watchHostCertificate((pair) => pairs.push(pair))
        await worker.close()
      }
      const { nodeId, zone, clusterId } = worker
      const trust = { ...systemPorts, clusterId, roots: [parseCertificate(root)] }
      const refusal = await verifyPeer([parseCertificate(cert)], trust).catch(({ code }) => code)
      console.log(JSON.stringify({ nodeId, zone, pairs, refusal }))`
    const given = JSON.stringify([options, [DOWN, url], await issueForAddress(await newCsr())])
    const output = await runIn(project)(process.execPath, ['--no-warnings', '--input-type=module', '-e', script, given])
    const { pairs, ...facts } = JSON.parse(output) as { pairs: readonly HostPair[] }
    expect(facts).toEqual({ nodeId: worker.nodeId, zone: 'api', refusal: 'PEER_PROFILE_INVALID' })
    expect(pairs).toEqual([ours, expect.not.objectContaining({ key: ours!.key })])

    await using upgraded = await openIdentity({ ...options, url: DOWN, onRenewalFailed: () => undefined })
    const served = await serveHost(upgraded)
    expect([served.pairs, await visit(served.url, upgraded.trustBundle)]).toEqual([[pairs[1]], 'served'])
  })
})
