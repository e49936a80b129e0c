// Installs each tarball in `tarballs` into an empty project, and uses it there: it imports each entry point, compiles
// their types, and starts each command. The agent and the manager also run the manual's hello.mjs with each other.
// Run `npm run package` first.
//
//   node tools/release/check-alone.mjs [NAME...]
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { SINGLE_PACKAGES } from '../../manager/tools/single-package.mjs'

const root = resolve(import.meta.dirname, '../..')

/** The job of each package, done without any other package of ours. `node` is its entry point for Node. */
const JOBS = {
  // The manager comes from the repository.
  agent: `const { openManager } = await import(${JSON.stringify(pathToFileURL(join(root, 'dist/cluster/index.js')))})
    const server = (await import('node:http')).createServer()
    await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
    const url = 'http://127.0.0.1:' + server.address().port + '/leastwise'
    const manager = await openManager({ directory: 'manager', url })
    manager.http.attach(server)
    await manager.secrets.import('PIN=1234', { grant: { zone: 'agents' } })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents' })
    const agent = await node.openAgent({ directory: 'agent', managers: [url], token })
    assert.equal((await agent.secrets.env()).PIN, '1234')
    const headers = await agent.http.headers({ method: 'GET', url })
    assert.equal((await manager.http.peerOf(new Request(url, { headers }))).nodeId, agent.id)
    for (const load of Object.values(await import('./node_modules/@leastwise/agent/dist/on-demand.js'))) await load()
    await agent.close()
    await manager.close()
    server.close()`,
  manager: `const manager = await node.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    await manager.secrets.import('PIN=1234')
    const client = await node.connectManager({ directory: 'manager' })
    assert.equal((await client.secrets.list()).length, 1)
    await client.close()
    const unlockKey = node.createUnlockKey()
    await manager.autolock.on({ unlockKey })
    const { file, digest } = await manager.backup('backup')
    await manager.close()
    await node.restoreManager({ file, digest, unlockKey, directory: 'restored' })
    const restored = await node.openManager({ directory: 'restored', unlockKey, listen: '127.0.0.1:0' })
    assert.equal((await restored.secrets.list()).length, 1)
    await restored.close()
    const log = node.postgresLog({ connectionString: 'postgres:///none?host=' + process.cwd() })
    await assert.rejects(node.openManager({ log, unlockKey, listen: '127.0.0.1:0' }), /npm install pg/)
    assert.equal(typeof node.etcdLog, 'function')
    const store = node.memoryStore()
    await node.checkStore(store)
    await node.restoreManager({ file, digest, unlockKey, store })
    await (await node.openManager({ store, unlockKey, clusterId: manager.clusterId, listen: '127.0.0.1:0' })).close()
    for (const load of Object.values(await import('./node_modules/@leastwise/manager/dist/on-demand.js'))) await load()`,
  identity: `const ca = await node.openCa({ directory: 'ca' })
    const join = (csr) => ca.sign(csr, { role: 'worker', nodeId: 'n'.repeat(25) })
    const me = await node.openIdentity({ directory: 'me', trustBundle: ca.trustBundle, join, renew: join })
    assert.match(await ca.crl(), /BEGIN X509 CRL/)
    await Promise.all([me.close(), ca.close()])`,
  raftlog: `const options = { directory: 'log', unlockKey: node.generateUnlockKey(), initial: 0, evolve: (sum, n) => sum + n }
    const journal = await node.openJournal(options)
    await journal.append(5)
    await journal.close()
    const again = await node.openJournal(options)
    assert.equal(again.state, 5)
    await again.close()`,
  secrets: `const files = await node.placeSecrets({ pin: '1234' })
    assert.equal(readFileSync(files.directory + '/pin', 'utf8'), '1234')
    await files.close()`,
  tokens: `const tokens = await node.openJoinTokens({ directory: 'tokens', trustBundle: rootCertificates[0] })
    assert.equal((await tokens.redeem((await tokens.create({ role: 'worker' })).token)).role, 'worker')
    await tokens.close()`,
}

const WITH_STORES = ['identity', 'manager', 'raftlog', 'tokens']
/** The first call of a ready-made store loads its code. */
const STORE_JOB = "assert.deepEqual(await node.postgresStore({ query: () => [] }).read('ca', 0), [])"

/** What each of the four small packages has for the tests of its host. */
const TOOLS = `await node.checkStore(node.memoryStore())
    await node.createManualClock().advance(1)
    assert.match(node.generateUnlockKey(), /^SWMKEY-1-/)`

/** The pages that each of the four small packages needs. */
const PAGES = ['api/shared.md', 'tutorial.md', 'guides/storage.md', 'reference/errors.md', 'reference/limits.md']

const read = (...path) => readFileSync(join(...path), 'utf8')

/** It is the only installed package, and its list has each library that its code names, in the tested version. */
function checkSingle(role, project) {
  const lockOf = (folder) => JSON.parse(read(folder, 'package-lock.json')).packages
  const home = `node_modules/@leastwise/${role}`
  assert.deepEqual(Object.keys(lockOf(project)), ['', home])
  const code = readdirSync(join(project, home, 'dist')).map((file) => read(project, home, 'dist', file))
  const named = [...code.join('\n').matchAll(/^\/\*! (\S+)$/gm)].map(([, name]) => name)
  const rows = [...read(project, home, 'THIRD-PARTY.md').matchAll(/^\| (\S+) \| (\d\S+) \| \S.* \|$/gm)]
  const listed = rows.map(([, name]) => name)
  for (const name of ['@bufbuild/protobuf', 'ws', ...named]) assert.ok(listed.includes(name), `${name} is not listed`)
  const tested = Object.entries(lockOf(root)).map(
    ([path, { version }]) => `${path.split('node_modules/').at(-1)} ${version}`,
  )
  for (const [row, name, version] of rows) assert.ok(tested.includes(`${name} ${version}`), `${row} was not tested`)
}

function install(name, project) {
  const tarball = readdirSync(join(root, 'tarballs')).find((file) => file.startsWith(`leastwise-${name}-`))
  const flags = ['--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error']
  execFileSync('npm', ['install', ...flags, join(root, 'tarballs', tarball)], { cwd: project, stdio: 'inherit' })
}

/** Each link in the pages of the installed package leads to one of its files. */
function checkLinks(home) {
  for (const page of readdirSync(home, { recursive: true })) {
    if (!page.endsWith('.md') || page.includes('node_modules') || page === 'THIRD-PARTY.md') continue
    const prose = read(home, page).replaceAll(/^```[\s\S]*?^```/gm, '')
    for (const [, path] of prose.matchAll(/\]\((?!\w+:|#)([\w./-]+)[)#]/g))
      assert.ok(existsSync(join(home, page, '..', path)), `${page} links to ${path}, which is not in the package`)
  }
}

function checkFirstProgram(name, project) {
  for (const other of SINGLE_PACKAGES) if (other !== name) install(other, project)
  const [, program] = /^```js hello\.mjs\n([\s\S]+?)^```/m.exec(read(root, 'manager/docs/tutorial.md'))
  const cwd = mkdtempSync(join(project, 'hello-'))
  writeFileSync(
    join(cwd, 'hello.mjs'),
    program.replace("'leastwise'", "'@leastwise/manager'").replace("'leastwise/agent'", "'@leastwise/agent'"),
  )
  assert.match(execFileSync(process.execPath, ['hello.mjs'], { cwd, encoding: 'utf8' }), /^hello \w{25}\n$/)
}

function check(name, project) {
  const isSingle = SINGLE_PACKAGES.includes(name)
  const run = (command, ...args) =>
    execFileSync(command, args, { cwd: project, stdio: ['ignore', 'inherit', 'inherit'] })
  writeFileSync(join(project, 'package.json'), '{ "private": true, "type": "module" }')
  install(name, project)
  if (isSingle) checkSingle(name, project)
  checkLinks(join(project, 'node_modules/@leastwise', name))
  for (const page of isSingle ? [] : PAGES)
    assert.ok(existsSync(join(project, 'node_modules/@leastwise', name, 'docs', page)), `${name} lacks ${page}`)
  const { exports, bin = {} } = JSON.parse(
    readFileSync(join(project, 'node_modules/@leastwise', name, 'package.json'), 'utf8'),
  )
  const entries = Object.keys(exports).filter((subpath) => subpath !== './package.json')
  const imports = entries
    .map((subpath, at) => `export * as entry${at} from '@leastwise/${name}${subpath.slice(1)}'\n`)
    .join('')
  writeFileSync(join(project, 'types.ts'), imports)
  const types = [
    '--types',
    'node',
    '--typeRoots',
    join(root, 'node_modules/@types'),
    '--lib',
    isSingle ? 'es2022' : 'es2023,esnext.disposable,dom',
  ]
  run(
    process.execPath,
    join(root, 'node_modules/typescript-native/bin/tsc'),
    '--noEmit',
    '--strict',
    '--module',
    'nodenext',
    ...types,
    'types.ts',
  )
  const head = `import assert from 'node:assert/strict'
    import { readFileSync } from 'node:fs'
    import { rootCertificates } from 'node:tls'
    import * as node from '@leastwise/${name}${isSingle ? '' : '/node'}'
    for (const subpath of ['internal', 'node/internal'])
      await assert.rejects(import('@leastwise/${name}/' + subpath), { code: 'ERR_PACKAGE_PATH_NOT_EXPORTED' })`
  const stores = WITH_STORES.includes(name) ? STORE_JOB : ''
  writeFileSync(join(project, 'job.js'), `${imports}${head}\n${stores}\n${isSingle ? '' : TOOLS}\n${JOBS[name]}`)
  run(process.execPath, 'job.js')
  for (const command of Object.keys(bin)) execFileSync(join(project, 'node_modules/.bin', command), ['--help'])
  if (isSingle) checkFirstProgram(name, project)
}

for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(JOBS)) {
  const project = mkdtempSync(join(tmpdir(), 'leastwise-'))
  try {
    check(name, project)
    console.log(`check-alone: @leastwise/${name} works alone`)
  } finally {
    rmSync(project, { recursive: true, force: true })
  }
}
