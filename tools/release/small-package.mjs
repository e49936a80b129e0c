// The files of the tarball of one small package, such as `@leastwise/identity`. It is the build of `leastwise` with fewer
// entry points, so it also has the blocks of that package.
import { buildScripts, PROGRAMS } from '../build/scripts.mjs'
import { ROOT } from '../build/settings.mjs'
import { buildTypes } from '../build/types.mjs'
import { ENTRY_POINTS, inPackages } from '../packages.mjs'
import { readText } from '../portable.mjs'
import { ownPages } from './own-pages.mjs'

const manifestOf = (name) => JSON.parse(readText(ROOT, inPackages(name), 'package.json'))
const filterEntries = (object, test) => Object.fromEntries(Object.entries(object).filter(test))

const COMMANDS = { raftlog: 'leastwise-log', tokens: 'leastwise-scan-leaks' }

/** The block whose optional libraries a package can use. */
const WITH_OPTIONAL_LIBRARIES = { identity: 'external', raftlog: 'log' }

/** The package's own libraries, and those of its blocks that the built files import. */
function librariesOf(name, files, whole) {
  const code = [...files.values()].join('\n')
  const own = manifestOf(name).dependencies
  const isNeeded = ([library]) => library in own || code.includes(`"${library}"`) || code.includes(`"${library}/`)
  const { peerDependencies, peerDependenciesMeta } = manifestOf(WITH_OPTIONAL_LIBRARIES[name] ?? name)
  return { dependencies: filterEntries(whole.dependencies, isNeeded), peerDependencies, peerDependenciesMeta }
}

/** Returns the manifest, and the text of each file by its path. `whole` is the manifest of `leastwise`. */
export async function smallPackage(name, whole) {
  const entries = filterEntries(ENTRY_POINTS, ([stem]) => stem.startsWith(`${name}/`))
  const files = new Map([...(await buildScripts({ ...entries, ...PROGRAMS[name] })), ...(await buildTypes(entries))])
  const isBuilt = (path) => files.has(path.replace('./dist/', ''))
  const exports = Object.entries(whole.exports)
    .filter(([, target]) => isBuilt(target.default ?? ''))
    .map(([subpath, target]) => [subpath.replace(`/${name}`, ''), target])
  const bin = filterEntries(whole.bin, ([command]) => command === COMMANDS[name])
  const { description, license, type, engines, version } = manifestOf(name)
  return {
    manifest: {
      ...{ name: `@leastwise/${name}`, version, description, license, type, engines },
      sideEffects: whole.sideEffects.filter(isBuilt),
      main: `./dist/${name}/index.js`,
      types: `./dist/${name}/index.d.ts`,
      typesVersions: {
        '*': {
          'dist/*': ['./dist/*'],
          parts: [`./dist/${name}/parts.d.ts`],
          '*/parts': [`./dist/${name}/*/parts.d.ts`],
          '*': [`./dist/${name}/*/index.d.ts`],
        },
      },
      exports: { ...Object.fromEntries(exports), './package.json': './package.json' },
      imports: filterEntries(whole.imports, ([, path]) => isBuilt(path)),
      bin,
      files: ['dist', 'docs', ...Object.values(bin).map((path) => path.slice('./'.length))],
      ...librariesOf(name, files, whole),
    },
    texts: { ...Object.fromEntries([...files].map(([file, text]) => [`dist/${file}`, text])), ...ownPages(ROOT, name) },
  }
}
