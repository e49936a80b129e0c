// Each small package has its own copy of `base`. But `export *` from two entry points drops a name unless both give the
// same binding. So `leastwise` has the functions below in one file, and the small packages pass them on from there.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from './bundle-files.mjs'
import { BASE, SMALL } from './packages.mjs'

/** Release 0.6.0 had each of these in only some entry points, so its programs can re-export these with any other. */
const NAMES = ['checkStore', 'createManualClock', 'generateUnlockKey', 'memoryStore']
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
  return (await build(dir, [], input, { sourcemap: false })).get('common.js')
}

/** Changes the built packages that lie side by side in `dist`. */
export async function shareCommonNames(dist) {
  mkdirSync(dirname(join(dist, COMMON)), { recursive: true })
  writeFileSync(join(dist, COMMON), await bundleCommon())
  for (const name of SMALL) {
    const file = join(dist, name, 'node', 'index.js')
    const text = readFileSync(file, 'utf8')
    const all = EXPORTS.exec(text)?.[1].split(', ') ?? []
    const own = all.filter((one) => !NAMES.includes(one.split(' ').at(-1)))
    if (own.length !== all.length - NAMES.length) throw new Error(`${file} does not export ${NAMES.join(', ')}`)
    const lines = `export { ${own.join(', ')} };\nexport { ${NAMES.join(', ')} } from "../../${COMMON}";`
    writeFileSync(
      file,
      text.replace(EXPORTS, () => lines),
    )
  }
}
