import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createCsr, parseCertificate, verifyPeer } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { rolldown } from 'rolldown'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { BUILD_LIMIT_MS, installPackages, readPage } from '../support/user-project.ts'

// Wrangler and Miniflare send telemetry, so the test runs workerd without them. The service `internet` allows no
// address, so the Worker cannot connect anywhere. No flag turns on the APIs of Node.
const CONFIG = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "internet", network = (allow = [])),
    (name = "disk", disk = (path = "storage", writable = true)),
    (name = "main", worker = (
      compatibilityDate = "2025-01-01",
      modules = [(name = "main.mjs", esModule = embed "main.mjs")],
      bindings = [(name = "ca", durableObjectNamespace = "Ca"), (name = "unlockKey", text = "${generateUnlockKey()}")],
      durableObjectNamespaces = [(className = "Ca", uniqueKey = "ca")],
      durableObjectStorage = (localDisk = "disk"),
    )),
  ],
  sockets = [(name = "http", http = (), service = "main")],
);`

/** Bundles the Worker with the file `ca-key.mjs` of the page. */
async function bundleWorker(): Promise<string> {
  const { text } = blocks(readPage('reference/compatibility.md')).find((block) =>
    block.text.startsWith('// ca-key.mjs'),
  )!
  const pageFile = join(import.meta.dirname, 'ca-key.mjs')
  await using bundler = await rolldown({
    input: join(import.meta.dirname, '../support/in-workerd.mjs'),
    platform: 'browser',
    tsconfig: false,
    plugins: [
      {
        name: 'page',
        resolveId: (id) => (id === 'ca-key.mjs' ? pageFile : null),
        load: (id) => (id === pageFile ? text : null),
      },
    ],
  })
  return (await bundler.generate({ format: 'es', codeSplitting: false })).output[0].code
}

describe('the section on Cloudflare Workers, in workerd', () => {
  let cwd = ''
  beforeAll(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'lw-'))
    await installPackages(cwd, ['workerd@1.20261117.1'])
    mkdirSync(join(cwd, 'storage'))
    writeFileSync(join(cwd, 'config.capnp'), CONFIG)
    writeFileSync(join(cwd, 'main.mjs'), await bundleWorker())
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(cwd, { recursive: true, force: true }))

  /** Starts workerd, calls one method of its Durable Object, and ends it. */
  async function callInNewProcess(method: string, argument?: object): Promise<string> {
    const binary = (createRequire(join(cwd, 'package.json'))('workerd') as { readonly default: string }).default
    const address = `127.0.0.1:${await freePort()}`
    const args = ['serve', 'config.capnp', '--socket-addr', `http=${address}`]
    const workerd = spawn(binary, args, { cwd, env: {}, stdio: ['ignore', 'ignore', 'inherit'] })
    const exited = once(workerd, 'exit')
    try {
      const request = { method: 'POST', body: JSON.stringify({ method, argument }) }
      const response = await until('workerd', () => fetch(`http://${address}/`, request).catch(() => null))
      return await response.text()
    } finally {
      workerd.kill('SIGKILL')
      await exited
    }
  }

  it('has the time 0 at the top level', async () => {
    expect(await callInNewProcess('timeAtTopLevel')).toBe('0')
  })

  it('cannot store a CryptoKey', async () => {
    expect(await callInNewProcess('storeCryptoKey')).toMatch(/^DataCloneError.*CryptoKey/)
  })

  it('stores its CA, and issues a certificate after a restart', async () => {
    const root = parseCertificate(await callInNewProcess('create'))
    const clusterId = createId(systemPorts.random)
    const csr = await createCsr(createNodeKey())
    const certificate = parseCertificate(await callInNewProcess('issue', { csr: csr.pem, clusterId }))
    const peer = await verifyPeer([certificate], { ...systemPorts, clusterId, roots: [root] })
    expect([peer.role, certificate.publicKey]).toEqual(['worker', csr.publicKey])
  })
})
