import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { build } from 'esbuild'
import { ClusterError, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { SecretsError } from 'leastwise/secrets'
import { SwarmError } from 'leastwise/swarm'
import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import webpack from 'webpack'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { openssl } from '../../../../test/peers/support/openssl.ts'
import { listenForTest, startForwardProxy } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

type Bundle = (entry: string, directory: string) => Promise<void>

const withWebpack: Bundle = async (entry, path) => {
  // The alias stands for a project without the optional package `pg`. The mode only saves the time for minifying.
  const resolve = { alias: { pg$: join(path, 'not-installed') } }
  const compiler = webpack({ entry, mode: 'none', target: 'node', output: { path }, resolve })
  const stats = await promisify(compiler.run.bind(compiler))()
  expect(stats?.compilation.errors).toEqual([])
}

const withEsbuild =
  (format: 'cjs' | 'esm'): Bundle =>
  async (entry, directory) => {
    const outfile = join(directory, format === 'esm' ? 'main.mjs' : 'main.js')
    await build({ entryPoints: [entry], bundle: true, platform: 'node', format, outfile, logLevel: 'error' })
  }

/** Bundles a program into a directory without `node_modules`, and runs it. */
async function runBundled(bundle: Bundle, name: string, args: readonly string[] = [], env = {}) {
  const directory = tempDir()
  await bundle(join(import.meta.dirname, '../support', name), directory)
  const files = readdirSync(directory)
  const main = join(directory, files.find((file) => file.startsWith('main.'))!)
  const { stdout } = await promisify(execFile)(process.execPath, [main, ...args], {
    cwd: tempDir(),
    env,
    timeout: 60_000,
  })
  return { files, code: readFileSync(main, 'utf8'), printed: JSON.parse(stdout) as unknown }
}

describe('bundlers without configuration', () => {
  it.each([
    ['webpack', withWebpack],
    ['esbuild', withEsbuild('cjs')],
    ['esbuild for ES modules', withEsbuild('esm')],
  ])('%s makes one file of the agent, which works behind a forward proxy', async (_title, bundle) => {
    const server = createServer()
    const origin = `http://${await listenForTest(server)}`
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), url: `${origin}/leastwise` })
    manager.http.attach(server)
    await manager.secrets.import('DB=heron', { grant: { zone: 'agents' } })
    const task = { handler: 'render', secrets: { db: 'DB' }, templates: { 'app.yaml': 'password: {{ db }}' } }
    const answer = async (...[request, response]: Parameters<NonNullable<Parameters<typeof createServer>[1]>>) => {
      response.writeHead((await manager.http.peerOf(request)) === null ? 401 : 204).end()
      await manager.tasks.create(task, { readyWithinMs: 60_000 })
    }
    server.on('request', (request, response) => void answer(request, response))
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents' })
    const proxy = await startForwardProxy()
    const env = { HTTP_PROXY: `http://${proxy.host}` }
    const { files, code, printed } = await runBundled(bundle, 'bundled-agent.mjs', [origin, token], env)
    expect(files).toHaveLength(1)
    expect(code.includes('child_process')).toBe(false)
    expect(printed).toEqual({ status: 204, env: { DB: 'heron' }, template: 'password: "heron"' })
    expect(proxy.requests.length).toBeGreaterThan(1)
  })

  it.each([
    ['webpack', withWebpack],
    ['esbuild', withEsbuild('cjs')],
  ])('%s bundles a manager and a node', async (_title, bundle) => {
    expect((await runBundled(bundle, 'bundled-server.mjs')).printed).toEqual({
      zone: 'agents',
      secret: 'correct horse',
    })
  })

  it('esbuild makes an ES module of a journal', async () => {
    expect((await runBundled(withEsbuild('esm'), 'bundled-journal.mjs')).printed).toBe(7)
  })
})

const MINIFIED = { bundle: true, minify: true, format: 'esm', platform: 'node', logLevel: 'error' } as const

// These limits are there to catch an accidental import, so each is about a tenth above the size. If a fix or a feature
// reaches a limit, raise the limit, and do not shorten the code.
describe('a minified bundle', () => {
  it.each([
    ['createNodeKey, systemVerifier', 10, 'identity'],
    ['openIdentity', 307, 'identity'],
    ['openJoinTokens', 92, 'tokens'],
    ['openSecrets', 128, 'secrets'],
    ['receiveSecrets', 137, 'secrets'],
  ])('of %s has at most %i kB', async (names, limit, name) => {
    const stdin = { contents: `export { ${names} } from 'leastwise/${name}/node'`, resolveDir: import.meta.dirname }
    const { outputFiles } = await build({ ...MINIFIED, stdin, write: false })
    expect(outputFiles[0]?.contents.length).toBeLessThanOrEqual(limit * 1000)
  })

  it('of a whole worker has at most 428 kB', async () => {
    const contents = `export { memoryStore, openIdentity } from 'leastwise/identity/node'
      export { receiveSecrets } from 'leastwise/secrets/node'`
    const stdin = { contents, resolveDir: import.meta.dirname }
    const { outputFiles } = await build({ ...MINIFIED, stdin, write: false })
    expect(outputFiles[0]?.contents.length).toBeLessThanOrEqual(428_000)
  })
})

describePeer('a bundle with code splitting', needs('openssl'), () => {
  it('loads the reader for RSA on demand, and signs such a request', async () => {
    const cwd = tempDir()
    const files = ['-keyout', join(cwd, 'key'), '-out', join(cwd, 'csr')]
    await openssl(...'req -new -newkey rsa:2048 -nodes -subj /CN=a'.split(' '), ...files)
    const contents = `import { readFileSync } from 'node:fs'
      import { memoryStore, openCa } from 'leastwise/identity/node'
      const ca = await openCa({ store: memoryStore(), rsa: true })
      console.log(await ca.sign(readFileSync('csr', 'utf8'), { role: 'worker', nodeId: 'n'.repeat(25) }))
      await ca.close()`
    const stdin = { contents, resolveDir: import.meta.dirname }
    await build({ ...MINIFIED, stdin, splitting: true, outdir: cwd, outExtension: { '.js': '.mjs' } })
    expect(readdirSync(cwd)).toContainEqual(expect.stringMatching(/^rsa-request/))
    const { stdout } = await promisify(execFile)(process.execPath, ['stdin.mjs'], { cwd })
    expect(stdout).toContain('BEGIN CERTIFICATE')
  })
})

describe("the agent's own build, beside the other entry points", () => {
  it('throws errors that are instances of their classes, and runs only signed functions with the option trust', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const options = { directory: join(tempDir(), 'agent'), managers: [manager.address] }
    await expect(openAgent(options)).rejects.toBeInstanceOf(ClusterError)
    const revoked = await manager.tokens.create({ role: 'worker' })
    await manager.tokens.revoke(revoked.id)
    const refusal = await openAgent({ ...options, token: revoked.token }).catch((error: unknown) => error)
    expect([SwarmError, ClusterError].map((kind) => refusal instanceof kind)).toEqual([true, false])
    expect(new ClusterError('USAGE', '') instanceof class extends ClusterError {}).toBe(false)

    const directory = tempDir()
    await (await createPublisher({ directory, wrapper: clearWrapper })).sign({ bill: { handler: 'bill' } })
    const source = directorySource(join(directory, 'public'))
    const root = readFileSync(join(directory, 'public/root.json'))
    const trust = { root, ...systemTrust({ file: join(tempDir(), 'seen'), source }) }
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using agent = await openAgent({ ...options, token, trust })
    await expect(agent.secrets.get('db')).rejects.toBeInstanceOf(SecretsError)
    const states: string[] = []
    for (const handler of ['bill', 'mail']) {
      agent.run(handler, () => undefined)
      const { id } = await manager.tasks.create({ handler }, { readyWithinMs: 60_000 })
      states.push((await manager.tasks.ended(id)).state)
    }
    expect(states).toEqual(['complete', 'rejected'])
  })
})
