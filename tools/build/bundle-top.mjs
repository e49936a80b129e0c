// The builds of the top package. A start should load few files and no unused code. So the command, the agent and the
// manager each contain what they need of the lower packages and of the libraries.
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { decodedDescriptors } from './bundle-descriptors.mjs'
import { allPackagesBut, build, inlineInternal, TRANSFORM } from './bundle-files.mjs'
import { IN_DIST, librariesIn, licencesIn, withOneLoader, withPlainBuiltins } from './bundle-text.mjs'

const AGENT = 'agent/index'
/** The entry points that the manager's build has. */
const OF_MANAGER = ['index', 'etcd/index', 'postgres/index', 'root/index', 'sources/index']

/**
 * What `leastwise` loads from the build that shares the lower packages with their entry points. This code has state for
 * the whole process, such as its directories of secrets, or it takes objects of those packages.
 */
const WITH_SHARED_PACKAGES = {
  journal: 'cluster/src/journal.ts',
  'open-node': 'runner/src/open-node.ts',
  'run-with-files': 'runner/src/programs/run-with-files.ts',
}

/** Each start needs these. Libraries that are loaded on demand stay imports, so that a user's `overrides` reach them. */
const BROUGHT_ALONG = [
  '@leastwise/(base|identity|raftlog|raftlog-etcd|secrets|swarm|tokens)',
  '@connectrpc|@bufbuild|lru-cache|tweetnacl',
  'crypto', // `tweetnacl` requires it, and `requiredBuiltins` must see that
]

/** Leaves out optional packages, and the client for image registries. Only nodes with containers need that client. */
const leftOut = {
  name: 'left-out',
  resolveId: { filter: { id: /^(@leastwise\/trust\/node\/images|supports-color)$/ }, handler: () => '\0left-out' },
  load: { filter: { id: /^\0left-out$/ }, handler: () => 'module.exports = {}' },
}

/** The prefix of a virtual module that stands for a built-in module. */
const BUILTIN = '\0builtin:'

/** Gives CommonJS dependencies their built-in modules without `require`, which a host's bundler may not provide. */
const requiredBuiltins = {
  name: 'required-builtins',
  resolveId: {
    filter: { id: /^[a-z]/ },
    // An old Node does not know each name with `node:`.
    handler: (id, _importer, { kind }) =>
      kind === 'require-call' && (isBuiltin(id) || id.startsWith('node:')) ? BUILTIN + id.replace('node:', '') : null,
  },
  load: {
    filter: { id: new RegExp(`^${BUILTIN}`) },
    handler: (id) => `module.exports = process.getBuiltinModule('node:${id.slice(BUILTIN.length)}')`,
  },
}

const CONSTANTS = {
  // `ws` does not look for its optional addons if these variables are set.
  'process.env.WS_NO_BUFFER_UTIL': 'true',
  'process.env.WS_NO_UTF_8_VALIDATE': 'true',
  // For this test of `tweetnacl`, Rolldown would add a `require` that needs `import.meta`.
  'typeof require': '"function"',
}

const toSharedBuild = {
  name: 'to-shared-build',
  resolveDynamicImport: (id) => {
    const name = id.split('/').at(-1).replace(/\.ts$/, '')
    return Object.hasOwn(WITH_SHARED_PACKAGES, name) ? { id: `${IN_DIST}${name}.js`, external: true } : null
  },
}

/** Builds entry points with their dependencies. All other files lie in `folder`. `libraries` gets those contained. */
async function buildWithDependencies(dir, entries, { folder, groups, plugins = [], libraries, ...input }) {
  const files = await build(
    dir,
    entries,
    {
      platform: 'node', // it leaves the imports of built-in modules outside
      plugins: [...plugins, inlineInternal(dir), requiredBuiltins, decodedDescriptors],
      // The groups decide the files, so a group may have a module that is also imported on demand.
      checks: { bundlerTimings: false, ineffectiveDynamicImport: false, ineffectiveChunkOptimization: false },
      transform: {
        ...TRANSFORM,
        define: CONSTANTS,
      },
      // Links are not followed, so that paths are the same wherever the packages lie.
      resolve: { conditionNames: ['@leastwise/source', 'import', 'node', 'default'], symlinks: false },
      ...input,
    },
    {
      chunkFileNames: `${folder}/[name].js`,
      codeSplitting: { groups: [...groups, { name: 'builtins', test: new RegExp(`^${BUILTIN}`) }] },
      banner: (chunk) => {
        for (const library of librariesIn(chunk)) libraries?.add(library)
        return licencesIn(chunk)
      },
      topLevelVar: true, // V8 checks each use of a `const` from a function for its initialization
      sourcemap: false, // not all of its sources are in the package
    },
  )
  for (const [file, code] of files)
    if (code.includes('import.meta.url')) throw new Error(`${file} has import.meta, which CommonJS cannot have`)
  // Rolldown leaves this import behind when it drops its unused `require`.
  return [...files].map(([file, code]) => [file, withPlainBuiltins(code.replace(/^import "node:module";\n/m, ''))])
}

/** A file with this source and all that it needs, except what an earlier group has. */
const groupOf = (name, source) => ({ name, test: new RegExp(`/${source}\\.ts$`.replaceAll('/', '[\\\\/]')) })

/** A node imports these only through an index. A group of their own keeps them out of the node's file. */
const SERVERS = {
  name: 'servers',
  test: /swarm.src.node.(workload.|http2.(?!frames)|grpc.(fast-path|write-answer)\.ts|server.(?!connection-slots|cross-signed-roots|share-connections))/,
  includeDependenciesRecursively: false,
}

/** The command `leastwise`. It is built from the package `cli`, and lies beside the entry points. */
const buildProgram = async (dir) =>
  await buildWithDependencies(dir, [], {
    input: { start: join(dir, '..', 'cli', 'src', 'index.ts') },
    folder: 'program',
    preserveEntrySignatures: 'allow-extension',
    external: allPackagesBut(...BROUGHT_ALONG),
    groups: [
      groupOf('first', 'cli/src/start'),
      groupOf('command-line', 'cli/src/command-line'),
      groupOf('commands', 'cli/src/commands/commands'),
      SERVERS,
      groupOf('node', 'cli/src/processes/run-program'),
    ],
  })

const MANAGER_CORE = groupOf('core', 'manager/src/api/open-manager')

async function buildManager(dir) {
  const files = await buildWithDependencies(dir, OF_MANAGER, {
    folder: 'manager',
    external: [allPackagesBut(...BROUGHT_ALONG), '@leastwise/base/disk-option'],
    plugins: [toSharedBuild],
    groups: [groupOf('first', 'cluster/src/index'), MANAGER_CORE],
  })
  return withOneLoader(files, 'manager')
}

/** A role that imports only its own files and `pg`. They all lie in the folder of its name. */
export async function buildAlone(dir, name, libraries) {
  const files = await buildWithDependencies(dir, [`${name}/index`], {
    folder: name,
    external: ['pg'],
    plugins: [leftOut],
    groups:
      name === 'agent'
        ? [{ name: 'core', tags: ['$initial'] }]
        : [groupOf('first', 'cluster/src/manager/index'), MANAGER_CORE],
    libraries,
  })
  return withOneLoader(files, name)
}

/** The other entry points import the lower packages, and are split by use. */
async function buildShared(dir, entries) {
  const own = entries.map((stem) => [stem, join(dir, 'src', `${stem}.ts`)])
  const loaded = Object.entries(WITH_SHARED_PACKAGES).map(([name, source]) => [name, join(dir, '..', source)])
  return await build(dir, [], { input: Object.fromEntries([...own, ...loaded]) })
}

/** The files of the top package, by their path below dist. */
export async function bundleTop(dir, entries) {
  const others = entries.filter((stem) => stem !== AGENT && !OF_MANAGER.includes(stem))
  const builds = [buildShared(dir, others), buildProgram(dir), buildAlone(dir, 'agent'), buildManager(dir)]
  return new Map((await Promise.all(builds)).flatMap((files) => [...files]))
}
