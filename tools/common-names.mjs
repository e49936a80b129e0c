// Each small package has its own copy of `base`. But `export *` from two entry points drops a name unless both give the
// same binding. So `leastwise` has the functions below in one file, and the entry points pass them on from there.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from './bundle-files.mjs'
import { BASE, SMALL, TOP } from './packages.mjs'

const STORES = ['mongoStore', 'mysqlStore', 'postgresStore', 'redisStore', 'sqliteStore', 'storeTables']
const NAMES = ['checkStore', 'createManualClock', 'generateUnlockKey', 'memoryStore', ...STORES]
const ENTRIES = [...SMALL.map((name) => `${name}/node`), `${TOP}/stores`]
const COMMON = `${BASE}/node/common.js`
const EXPORTS = /^export \{ ([^}]+) \};$/m

async function bundleCommon() {
  const dir = join(import.meta.dirname, '..', 'packages', BASE)
  const entry = join(dir, 'src', 'node', 'common.js')
  const plugin = {
    name: 'common',
    resolveId: (id) => (id === entry ? id : null),
    load: (id) => (id === entry ? `export { ${NAMES.join(', ')} } from './index.ts'` : null),
  }
  const input = { input: { common: entry }, plugins: [plugin], treeshake: { moduleSideEffects: false } }
  return await build(dir, [], input, { sourcemap: false })
}

/** Changes the built packages that lie side by side in `dist`. */
export async function shareCommonNames(dist) {
  mkdirSync(dirname(join(dist, COMMON)), { recursive: true })
  for (const [file, code] of await bundleCommon()) writeFileSync(join(dist, dirname(COMMON), file), code)
  for (const entry of ENTRIES) {
    const file = join(dist, entry, 'index.js')
    const text = readFileSync(file, 'utf8')
    const all = EXPORTS.exec(text)?.[1].split(', ') ?? []
    const own = all.filter((one) => !NAMES.includes(one.split(' ').at(-1)))
    const common = NAMES.filter((name) => all.some((one) => one.split(' ').at(-1) === name))
    if (common.length === 0) throw new Error(`${file} exports none of ${NAMES.join(', ')}`)
    const lines = `export { ${own.join(', ')} };\nexport { ${common.join(', ')} } from "../../${COMMON}";`
    writeFileSync(
      file,
      text.replace(EXPORTS, () => lines),
    )
  }
}
