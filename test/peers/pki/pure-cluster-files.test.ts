// Other software reads the CRL and the files of a service, as docs/guides/pure-calls.md writes them.
import { once } from 'node:events'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get, type RequestOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import {
  type ClusterCommand,
  clusterRegistry,
  createCsr,
  issueCrl,
  issueEvictionList,
  issueNodeCertificate,
  issueRoot,
  issueServiceCertificate,
  verifyEvictionList,
} from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, openService, systemPorts as ports } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { startServer } from '../support/image-servers.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { openssl } from '../support/openssl.ts'
import { createNginxCertificate } from '../support/web-proxies.ts'

const PATIENCE = { timeout: 60_000, interval: 100 }

function writeAtomically(directory: string, name: string, content: string): string {
  const file = join(directory, name)
  writeFileSync(`${file}.new`, content)
  renameSync(`${file}.new`, file)
  return file
}

async function createCluster() {
  const clusterId = createId(ports.random)
  const keys: ReturnType<typeof createNodeKey>[] = []
  let cluster = clusterRegistry.initial
  function run(command: ClusterCommand): void {
    cluster = clusterRegistry.decide(cluster, command).reduce(clusterRegistry.evolve, cluster)
  }
  async function addRoot(): Promise<void> {
    keys.push(createNodeKey())
    run(await issueRoot(cluster, keys, { ...ports, clusterId }))
  }
  async function addNode() {
    const key = createNodeKey()
    const grant = { nodeId: createId(ports.random), role: 'worker', zone: 'pay' } as const
    const command = await issueNodeCertificate(cluster, keys, await createCsr(key), grant, ports)
    run(command)
    const evict = (): void => run({ type: 'evict', nodeId: grant.nodeId, now: Date.now() })
    return { nodeId: grant.nodeId, cert: command.chain, key: exportPrivateKey(key, 'pem'), evict }
  }
  async function writeCrl(directory: string): Promise<void> {
    writeAtomically(directory, 'ca.pem', cluster.trust.roots)
    writeAtomically(directory, 'crl.pem', await issueCrl(cluster, keys, ports))
  }
  async function writeEvictions(directory: string): Promise<void> {
    const list = await issueEvictionList(cluster, keys, ports)
    const trust = await verifyEvictionList(list, { ...ports, clusterId, roots: cluster.trustBundle })
    writeAtomically(directory, 'service-evictions', JSON.stringify(trust.evictions))
  }
  /** Returns the directory with the three files. */
  async function addService(service: string, { nodeId }: { readonly nodeId: string }): Promise<string> {
    const key = createNodeKey()
    const issued = await issueServiceCertificate(cluster, keys, await createCsr(key), { service, nodeId }, ports)
    const directory = tempDir()
    writeAtomically(directory, 'service.pem', exportPrivateKey(key, 'pem') + issued.chain)
    writeAtomically(directory, 'service-ca.pem', issued.serviceRoots)
    await writeEvictions(directory)
    return directory
  }
  await addRoot()
  return { addRoot, addNode, addService, writeCrl, writeEvictions }
}

/** Returns an evicted and an honest node under each root. */
async function clusterWithEvictions(rootCount: number, directory: string) {
  const cluster = await createCluster()
  const pairs = []
  for (let count = 0; count < rootCount; count++) {
    if (count > 0) await cluster.addRoot()
    pairs.push({ evicted: await cluster.addNode(), honest: await cluster.addNode() })
  }
  for (const { evicted } of pairs) evicted.evict()
  await cluster.writeCrl(directory)
  return pairs
}

async function startNginx(directory: string, settings: string): Promise<number> {
  const port = await freePort()
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const server = `listen 127.0.0.1:${port} ssl; ssl_verify_client on; ssl_verify_depth 2; ${settings}`
  const location = 'location / { return 200 $ssl_client_s_dn; }'
  const http = `access_log off; ${temporary.join(' ')} server { ${server} ${location} }`
  writeAtomically(directory, 'nginx.conf', `daemon off; master_process off; pid nginx.pid; events {} http { ${http} }`)
  const command = [program('nginx'), '-p', directory, '-c', 'nginx.conf', '-e', 'stderr']
  const nginx = await startServer(port, command, directory)
  onTestFinished(() => nginx[Symbol.asyncDispose]())
  return port
}

async function ask(port: number, options: RequestOptions): Promise<string> {
  const [response] = (await once(get(`https://127.0.0.1:${port}`, options), 'response')) as [IncomingMessage]
  return `${response.statusCode} ${await text(response)}`
}

async function open(directory: string) {
  const service = await openService({ directory })
  onTestFinished(() => service.close())
  return service
}

describePeer('the CRL of issueCrl', needs('nginx', 'openssl'), () => {
  it.each([1, 2])('makes OpenSSL refuse only the evicted nodes, with %i roots', async (rootCount) => {
    const directory = tempDir()
    const trusted = ['-CAfile', join(directory, 'ca.pem'), '-CRLfile', join(directory, 'crl.pem')]
    const verify = ({ cert }: { readonly cert: string }) => {
      const file = writeAtomically(directory, 'node.pem', cert)
      return openssl('verify', '-crl_check_all', ...trusted, '-untrusted', file, file)
    }
    for (const { evicted, honest } of await clusterWithEvictions(rootCount, directory)) {
      expect(await verify(honest)).toMatchObject({ code: 0 })
      expect((await verify(evicted)).output).toContain('certificate revoked')
    }
  })

  it.each([1, 2])('makes nginx refuse only the evicted nodes, with %i roots', async (rootCount) => {
    const directory = tempDir()
    const pairs = await clusterWithEvictions(rootCount, directory)
    const ca = readFileSync(await createNginxCertificate(directory))
    const files = 'ssl_certificate nginx.pem; ssl_certificate_key nginx.key; ssl_client_certificate ca.pem;'
    const port = await startNginx(directory, `${files} ssl_crl crl.pem;`)
    for (const { evicted, honest } of pairs) {
      expect(await ask(port, { ca, cert: honest.cert, key: honest.key, agent: false })).toMatch(
        `200 CN=${honest.nodeId}`,
      )
      expect(await ask(port, { ca, cert: evicted.cert, key: evicted.key, agent: false })).toMatch(/^400 /)
    }
  })
})

describePeer('the files of issueServiceCertificate', needs('nginx'), () => {
  it('serve nginx, which openService calls before and during a rotation', async () => {
    const cluster = await createCluster()
    const node = await cluster.addNode()
    const files = 'ssl_certificate service.pem; ssl_certificate_key service.pem; ssl_client_certificate service-ca.pem;'
    const startBilling = async (): Promise<number> => await startNginx(await cluster.addService('billing', node), files)
    const servers = [await startBilling()]
    const clients = [await open(await cluster.addService('web', node))]
    await cluster.addRoot()
    servers.push(await startBilling())
    clients.push(await open(await cluster.addService('web', node)))

    for (const web of clients) {
      const billing = web.clientOptions({ service: 'billing', zone: 'pay' })
      for (const port of servers) expect(await ask(port, billing)).toBe(`200 CN=web,OU=${node.nodeId},L=pay`)
    }
  })

  it('serve openService, which refuses the service of an evicted node', async () => {
    const cluster = await createCluster()
    const webNode = await cluster.addNode()
    const directory = await cluster.addService('billing', await cluster.addNode())
    const billing = await open(directory)
    const web = await open(await cluster.addService('web', webNode))
    const server = createServer(billing.serverOptions(), (request, response) => {
      response.end(billing.peerOf(request, { service: 'web', zone: 'pay' }).nodeId)
    })
    onTestFinished(() => server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const call = () => ask((server.address() as AddressInfo).port, web.clientOptions({ service: 'billing' }))
    expect(await call()).toBe(`200 ${webNode.nodeId}`)

    webNode.evict()
    await cluster.writeEvictions(directory)

    await expect.poll(() => call().catch((error: unknown) => error), PATIENCE).toMatchObject({ code: 'ECONNRESET' })
  })
})
