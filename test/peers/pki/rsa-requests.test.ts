import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { openIdentity } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { closedAtEnd, newGrant, serve, testCa } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs, type Program, program } from '../support/needs.ts'

/** Starts a CA and a server that answers with the id of its client. Programs run in a directory with `ca.pem`. */
async function startServer() {
  const [ca, directory, grant] = [await testCa({ rsa: true }), tempDir(), newGrant()]
  const identity = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
  const { port } = new URL(await serve(identity, (request) => identity.peerOf(request).nodeId))
  writeFileSync(join(directory, 'ca.pem'), ca.trustBundle)
  const run = async (name: Program, args: string): Promise<string> =>
    (await promisify(execFile)(program(name), args.split(' '), { cwd: directory, env: {}, timeout: 60_000 })).stdout
  const target = `--resolve swarm-manager:${port}:127.0.0.1 https://swarm-manager:${port}/`
  return {
    nodeId: grant.nodeId,
    run,
    sign: async (): Promise<void> => {
      writeFileSync(join(directory, 'app.pem'), await ca.sign(readFileSync(join(directory, 'app.csr')), grant))
    },
    curl: async (args: string): Promise<string> => await run('curl', `-sS --cacert ca.pem ${args} ${target}`),
  }
}

describePeer('the default request of openssl req', needs('openssl', 'curl'), () => {
  it('gets a certificate with which curl is known to the server', async () => {
    const { nodeId, run, sign, curl } = await startServer()
    await run('openssl', 'req -new -nodes -subj /CN=app -keyout app.key -out app.csr')
    await sign()
    expect(await run('openssl', 'verify -x509_strict -purpose sslclient -CAfile ca.pem app.pem')).toBe('app.pem: OK\n')
    expect(await curl('--cert app.pem --key app.key')).toBe(nodeId)
  })
})

describePeer('the default request of keytool', needs('keytool', 'curl'), () => {
  it('gets a certificate that keytool imports, and curl connects with the key store', async () => {
    const { nodeId, run, sign, curl } = await startServer()
    const keytool = async (args: string) => await run('keytool', `${args} -keystore app.p12 -storepass changeit`)
    await keytool('-genkeypair -keyalg RSA -alias app -dname CN=app')
    await keytool('-certreq -alias app -file app.csr')
    await sign()
    await keytool('-importcert -noprompt -alias root -file ca.pem')
    await keytool('-importcert -alias app -file app.pem')
    expect(await curl('--cert-type P12 --cert app.p12:changeit')).toBe(nodeId)
  })
})
