// The manager's own builds. A start should load few files and no unused code. So the command, the agent and the manager
// each contain what they need of the SDK and of the libraries. Their files lie in `dist/cluster`.
import { isBuiltin } from 'node:module'
import { librariesIn, licencesIn } from '../../tools/build/licences.mjs'
import { allPackagesBut, bundleScripts, TRANSFORM } from '../../tools/build/settings.mjs'
import { IN_DIST, withOneLoader, withPathsInDist, withPlainBuiltins } from './built-text.mjs'
import { decodedDescriptors } from './descriptors.mjs'

const AGENT = 'agent/index'
/** The entry points that the manager's build has. */
const OF_MANAGER = ['index', 'etcd/index', 'postgres/index', 'root/index', 'sources/index']

/**
 * What the manager's build imports from the build of the SDK. This code has state for the whole process, such as its
 * directories of secrets, or it takes objects of the SDK.
 */
const BESIDE_SDK = {
  journal: 'manager/packages/cluster/src/journal.ts',
  'open-node': 'manager/packages/runner/src/open-node.ts',
  'run-with-files': 'manager/packages/runner/src/programs/run-with-files.ts',
}

/** Takes the entry points of `leastwise`, and returns what the build of the SDK must have. */
export function entriesBesideSdk(entries) {
  const own = [AGENT, ...OF_MANAGER].map((stem) => `cluster/${stem}`)
  return Object.fromEntries([
    ...Object.entries(entries).filter(([stem]) => !own.includes(stem)),
    ...Object.entries(BESIDE_SDK).map(([name, source]) => [`cluster/${name}`, source]),
  ])
}

/** Each start needs these. Libraries that are loaded on demand stay imports, so that a user's `overrides` reach them. */
const BROUGHT_ALONG = [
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

/** Signed work and the console are loaded on demand, through their entry points. */
const ON_DEMAND = /^@leastwise\/(console|trust(?:\/node(?:\/images)?)?)$/

const toEntryPoints = {
  name: 'to-entry-points',
  resolveId: {
    filter: { id: ON_DEMAND },
    handler: (id) => ({ id: `${IN_DIST}../${ON_DEMAND.exec(id)[1]}/index.js`, external: true }),
  },
}

const toBuildOfSdk = {
  name: 'to-build-of-sdk',
  resolveId: {
    filter: { id: /\/disk-option\.ts$/ },
    handler: () => ({ id: `${IN_DIST}../chunks/disk-option.js`, external: true }),
  },
  resolveDynamicImport: (id) => {
    const name = id.split('/').at(-1).replace(/\.ts$/, '')
    return Object.hasOwn(BESIDE_SDK, name) ? { id: `${IN_DIST}${name}.js`, external: true } : null
  },
}

/** Builds entry points with their dependencies. All other files lie in `folder`. `libraries` gets those contained. */
async function buildWithDependencies(entries, { folder, groups, plugins = [], libraries, ...input }) {
  const files = await bundleScripts(
    {
      input: Object.fromEntries(entries.map((stem) => [stem, `manager/packages/cluster/src/${stem}.ts`])),
      platform: 'node', // it leaves the imports of built-in modules outside
      plugins: [...plugins, requiredBuiltins, decodedDescriptors],
      // The groups decide the files, so a group may have a module that is also imported on demand.
      checks: { bundlerTimings: false, ineffectiveDynamicImport: false, ineffectiveChunkOptimization: false },
      transform: {
        ...TRANSFORM,
        define: CONSTANTS,
      },
      resolve: { conditionNames: ['import', 'node', 'default'] },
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
    },
  )
  for (const [file, code] of files)
    if (code.includes('import.meta.url')) throw new Error(`${file} has import.meta, which CommonJS cannot have`)
  // Rolldown leaves this import behind when it drops its unused `require`.
  return [...files]
    .map(([file, code]) => [file, withPlainBuiltins(code.replace(/^import "node:module";\n/m, ''))])
    .map(withPathsInDist)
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
const buildProgram = async () =>
  await buildWithDependencies([], {
    input: { start: 'manager/packages/cli/src/index.ts' },
    plugins: [toEntryPoints],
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

async function buildManager() {
  const files = await buildWithDependencies(OF_MANAGER, {
    folder: 'manager',
    external: allPackagesBut(...BROUGHT_ALONG),
    plugins: [toEntryPoints, toBuildOfSdk],
    groups: [groupOf('first', 'cluster/src/index'), MANAGER_CORE],
  })
  return withOneLoader(files, 'manager')
}

/** A role that imports only its own files and `pg`. They all lie in the folder of its name. */
export async function buildAlone(name, libraries) {
  const files = await buildWithDependencies([`${name}/index`], {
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

/** The files of the command, the agent and the manager, by their path below `dist`. */
export async function buildRoles() {
  const builds = await Promise.all([buildProgram(), buildAlone('agent'), buildManager()])
  return builds.flat().map(([file, code]) => [`cluster/${file}`, code])
}
