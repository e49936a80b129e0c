// Writes the JavaScript of every package: one file for each entry point and at most two that entry points share, from
// the sources. Types come from `tsc -b`, beside them. It keeps no notes: it bundles anew each time (two seconds for
// all), writes what differs, and removes what it does not write, so that nothing in dist is ever stale or left over.
//
//   node tools/bundle.mjs
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { rolldown } from 'rolldown'
import { BASE, INTERNAL, PACKAGES, ROLES, TOP } from './packages.mjs'

/** Files that are loaded by their name, not by a package's: commands, threads, and code that is loaded on demand. */
const STARTED = {
  identity: ['node/batch/issue-worker', 'x509/rsa-request'],
  raftlog: ['node/tools/log-command', 'node/keepers/kms-client', 'node/journal/open-journal'],
  tokens: ['node/leak-command'],
}

/** The command `leastwise`. It is built from the package `cli`, and lies beside the entry points of the top package. */
const PROGRAM = 'start'

const manifestIn = (dir) => JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'))

/** Resolves an import of an internal package to its source, beside the package in `dir`. */
const inlineInternal = (dir) => ({
  name: 'inline-internal',
  resolveId: (id) => {
    if (!isInternal(id)) return null
    const [, name, ...subpath] = id.split('/')
    const target = manifestIn(join(dir, '..', name)).exports[['.', ...subpath].join('/')]
    return { id: join(dir, '..', name, target['@leastwise/source']), moduleSideEffects: false }
  },
})

/**
 * What the program brings along, instead of hundreds of files to find and load at each start. No host imports the program, so
 * nobody meets a second copy.
 */
const BROUGHT_ALONG = /^(@leastwise\/(swarm|raftlog-etcd)|@connectrpc|@bufbuild|tweetnacl)(\/|$)/
/** Of that, what is not ours. */
const FOREIGN = /\/node_modules\/(?!@leastwise\/)/

/** The entry point of `cluster` that has a build of its own, with all that it needs and nothing else. */
export const AGENT = 'agent/index'

/** Names of what entry points share, pure and not. They are never those of a source file, which is one idea. */
const SHARED = 'shared'
const SHARED_NODE = 'node/shared'

/** `using` is younger than the oldest Node that we support; this is what it becomes, and the one foreign thing inside. */
const isHelper = (id) => id.includes('@oxc-project/runtime/')
const isInternal = (id) => INTERNAL.some((name) => `${id}/`.startsWith(`@leastwise/${name}/`))
const isOutside = (id) => !id.startsWith('.') && !isAbsolute(id) && !isHelper(id) && !isInternal(id)

/** The stems of the files that others import or start: `index`, `node/index`, … */
export function entriesOf(dir, name) {
  const exported = Object.values(manifestIn(dir).exports).flatMap((target) =>
    typeof target === 'string' ? [] : [target.default.replace(/^\.\/dist\//, '').replace(/\.js$/, '')],
  )
  return [...exported, ...(STARTED[name] ?? [])]
}

/** The notices above foreign sources, each once: their licences want them kept. */
function noticesIn({ moduleIds }) {
  const foreign = moduleIds.filter((id) => FOREIGN.test(id))
  return [...new Set(foreign.map((id) => /^(\/\/.*\n)*/.exec(readFileSync(id, 'utf8'))[0]))].join('\n')
}

/**
 * An import of a built-in module reads all its exports, and some of them load further modules. For example, `node:http`
 * would load all of `fetch`. Rolldown has no option for this, and virtual modules would add files to load.
 */
const withPlainBuiltins = (code) =>
  code.replace(/^import (?:\* as )?(.+) from "([\w:/]+)";$/gm, (line, names, name) =>
    isBuiltin(name)
      ? names
          .split(/(?<=^\w+), /)
          .map((part) => `const ${part.replaceAll(' as ', ': ')} = process.getBuiltinModule("${name}");`)
          .join(' ')
      : line,
  )

/**
 * Node 20 and 22 add the symbols of `using` only to their main realm, so the realm of a Jest test may lack them. Chunks
 * that name them begin with this line, which has no effect elsewhere.
 */
const DISPOSE_SYMBOLS = ['dispose', 'asyncDispose']
  .map((name) => `Symbol.${name} ??= Symbol.for("nodejs.${name}");`)
  .join(' ')
const usesDispose = ({ modules }) => Object.values(modules).some(({ code }) => /Symbol\.(asyncD|d)ispose/.test(code))

const TRANSFORM = { target: 'es2023', typescript: { onlyRemoveTypeImports: true } }

async function build(dir, entries, input, output) {
  const bundler = await rolldown({
    cwd: dir, // what is written names sources from here
    input: Object.fromEntries(entries.map((stem) => [stem, join(dir, 'src', `${stem}.ts`)])),
    external: isOutside,
    plugins: [inlineInternal(dir)],
    tsconfig: false,
    transform: TRANSFORM,
    // An import from outside goes when none of its names is used. Only `reflect-metadata` is imported for its effect.
    treeshake: { moduleSideEffects: (id, external) => (external ? id === 'reflect-metadata' : undefined) },
    // Each warning fails the build, and a busy machine alone would cause this one.
    checks: { bundlerTimings: false },
    onLog: (level, { message }) => {
      throw new Error(`${level}: ${message}`)
    },
    ...input,
  })
  try {
    const { output: files } = await bundler.generate({
      dir: join(dir, 'dist'),
      format: 'es',
      entryFileNames: '[name].js',
      chunkFileNames: '[name].js',
      // V8 keeps the source of each file. One character outside Latin-1 would double the memory that the source needs.
      charset: 'ascii',
      minifyInternalExports: false,
      intro: (chunk) => (usesDispose(chunk) ? DISPOSE_SYMBOLS : ''),
      comments: { legal: true, annotation: true, jsdoc: false },
      sourcemap: true,
      sourcemapExcludeSources: true, // the sources are in the package
      ...output,
    })
    return new Map(files.map((file) => [file.fileName, file.type === 'chunk' ? file.code : file.source]))
  } finally {
    await bundler.close()
  }
}

/** Links are not followed, so that paths are the same wherever the packages lie. */
const FROM_SOURCES = { conditionNames: ['@leastwise/source', 'import', 'node', 'default'], symlinks: false }

/** A program with what it brings along, each part in a file that is loaded when it is needed. */
const buildProgram = async (dir) =>
  await build(
    dir,
    [],
    {
      input: { [PROGRAM]: join(dir, '..', 'cli', 'src', 'index.ts') },
      external: (id) => isOutside(id) && !BROUGHT_ALONG.test(id),
      platform: 'node',
      resolve: FROM_SOURCES,
    },
    {
      chunkFileNames: 'program/[name].js',
      codeSplitting: {
        groups: [
          // Only managers on etcd need tweetnacl.
          { name: 'foreign', test: (id) => FOREIGN.test(id) && !id.includes('/tweetnacl/'), priority: 1 },
          // Every command loads these modules, and one file loads faster than thirty.
          { name: 'command-line', test: /[\\/]cli[\\/]src[\\/]command-line\.ts$/ },
          { name: 'commands', test: /[\\/]cli[\\/]src[\\/]commands[\\/]commands\.ts$/ },
        ],
      },
      banner: noticesIn,
      sourcemap: false, // not all of its sources are in the package
    },
  )

/** Leaves out optional packages, and the client for image registries, because an agent refuses every image. */
const leftOut = {
  name: 'left-out',
  resolveId: (id) => (['@leastwise/trust/node/images', 'supports-color'].includes(id) ? '\0left-out' : null),
  load: (id) => (id === '\0left-out' ? 'module.exports = {}' : null),
}

/** The prefix of a virtual module that stands for a built-in module. */
const BUILTIN = '\0builtin:'

/** Gives CommonJS dependencies their built-in modules without `require`, which a host's bundler may not provide. */
const requiredBuiltins = {
  name: 'required-builtins',
  // An old Node does not know each name with `node:`.
  resolveId: (id, _importer, { kind }) =>
    kind === 'require-call' && (isBuiltin(id) || id.startsWith('node:')) ? BUILTIN + id.replace('node:', '') : null,
  load: (id) =>
    id.startsWith(BUILTIN) ? `module.exports = process.getBuiltinModule('node:${id.slice(BUILTIN.length)}')` : null,
}

/** The folders of the foreign packages in a chunk. */
const librariesIn = ({ moduleIds }) => [
  ...new Set(moduleIds.flatMap((id) => /^.*\/node_modules\/(?!@leastwise\/)(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? [])),
]

/** The licence of each foreign package in a chunk. A package without such a file has a notice above its sources. */
function licencesIn(chunk) {
  const texts = librariesIn(chunk).flatMap((root) =>
    ['LICENSE', 'LICENSE.md'].flatMap((file) =>
      existsSync(join(root, file))
        ? `/*! ${root.split('/node_modules/').at(-1)}\n${readFileSync(join(root, file), 'utf8')}*/`
        : [],
    ),
  )
  // The option `charset` does not apply to comments.
  return [noticesIn(chunk), ...texts].join('\n').replaceAll(/[“”]/g, '"')
}

/** Has the dynamic imports of all files of the agent. */
const LOADER = 'on-demand.js'

/**
 * Moves each dynamic import into one small file. tsx rewrites each file that has one, and adds a source map of many
 * times its size. Rolldown has no option or hook for the text of a dynamic import.
 */
function withOneLoader(files) {
  const loaders = new Set()
  const moved = files.map(([file, code]) => {
    const text = code.replaceAll(/\bimport\("\.\/([^"]+)\.js"\)/g, (_all, stem) => {
      const name = `load_${stem.replaceAll(/\W/g, '_')}`
      // Without the comment, webpack writes a file for each part.
      loaders.add(`export const ${name} = () => import(/* webpackMode: "eager" */ "./${stem}.js");\n`)
      return `__onDemand.${name}()`
    })
    return [file, text === code ? code : `import * as __onDemand from "./${LOADER}";\n${text}`]
  })
  return [...moved, [`agent/${LOADER}`, [...loaders].join('')]]
}

/** The agent with all its dependencies. It imports only its own files, and loads most of them on demand. */
async function buildAgent(dir, onChunk) {
  const files = await build(
    dir,
    [AGENT],
    {
      external: [], // the platform leaves the imports of built-in modules outside
      platform: 'node',
      plugins: [inlineInternal(dir), leftOut, requiredBuiltins],
      // `ws` does not look for its optional addons if these variables are set.
      transform: {
        ...TRANSFORM,
        define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
      },
      resolve: FROM_SOURCES,
    },
    {
      chunkFileNames: 'agent/[name].js',
      codeSplitting: {
        groups: [
          { name: 'core', tags: ['$initial'] },
          { name: 'builtins', test: (id) => id.startsWith(BUILTIN) },
        ],
      },
      banner: (chunk) => {
        onChunk?.(chunk)
        return licencesIn(chunk)
      },
      sourcemap: false, // not all of its sources are in the package
    },
  )
  return withOneLoader([...files].map(([file, code]) => [file, withPlainBuiltins(code)]))
}

/** The folders of the libraries that the agent's files contain. */
export async function librariesOfAgent(root) {
  const folders = []
  await buildAgent(join(root, 'packages', TOP), (chunk) => folders.push(...librariesIn(chunk)))
  return [...new Set(folders)]
}

/** The files of one package, by their path below dist. The same sources give the same bytes, wherever they lie. */
export async function bundle(dir, name) {
  if (ROLES.includes(name)) return new Map()
  const entries = entriesOf(dir, name)
  // Each call and each command loads only what it needs, so this package is split by use.
  if (name === TOP) {
    const library = entries.filter((stem) => stem !== AGENT)
    const program = [...(await buildProgram(dir))].map(([file, code]) => [file, withPlainBuiltins(code)])
    return new Map([...(await build(dir, library)), ...program, ...(await buildAgent(dir))])
  }
  const isInNode = (id) => [name, BASE].some((each) => id.startsWith(join(dir, '..', each, 'src', 'node') + sep))
  const files = await build(
    dir,
    entries,
    {},
    {
      codeSplitting: {
        minShareCount: 2,
        groups: [
          { name: SHARED, test: (id) => !isInNode(id), priority: 1 },
          { name: SHARED_NODE, test: isInNode },
        ],
      },
    },
  )
  const expected = new Set([...entries, SHARED, SHARED_NODE].map((stem) => `${stem}.js`))
  for (const fileName of files.keys())
    if (!fileName.endsWith('.map') && !expected.has(fileName))
      throw new Error(`${fileName} is no entry point and not what they share`)
  return files
}

const isJavaScript = (path) => /\.js(\.map)?$/.test(path)

function textOf(path) {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

/** Makes the JavaScript in `dist` what `files` says: nothing else, and untouched where it is so already. */
function write(dist, files) {
  mkdirSync(dist, { recursive: true })
  for (const path of readdirSync(dist, { recursive: true }))
    if (isJavaScript(path) && !files.has(path.replaceAll(sep, '/'))) rmSync(join(dist, path), { force: true })
  for (const [file, text] of files) {
    const path = join(dist, file)
    if (textOf(path) === text) continue
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
}

/** Bundles packages in the repository at `root`, or in a copy of it. */
export async function bundlePackages(root, names = PACKAGES) {
  for (const name of names) {
    const dir = join(root, 'packages', name)
    try {
      write(join(dir, 'dist'), await bundle(dir, name))
    } catch (error) {
      throw new Error(`${name}: ${stripVTControlCharacters(error.message)}`, { cause: error })
    }
  }
}

if (process.argv[1] !== undefined && resolve(process.argv[1]) === import.meta.filename) {
  const root = resolve(import.meta.dirname, '..')
  try {
    await bundlePackages(root)
  } catch (error) {
    console.error(`bundle: ${error.message.replaceAll(`${root}${sep}`, '')}`)
    process.exitCode = 1
  }
}
