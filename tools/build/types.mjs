// The declarations of the entry points.
import { join, posix } from 'node:path'
import { dts } from 'rolldown-plugin-dts'
import { allPackagesBut, bundle, ROOT } from './settings.mjs'

/**
 * The compiler names a type only through an entry point that it has loaded. Without these lines, a user's generic
 * wrapper of a call could not emit its declarations (TS2883). In the sources, they would be a cycle of imports.
 */
function loadOtherEntryPoints({ isEntry, fileName }, entries) {
  const [name, folder] = [fileName.split('/')[0], posix.dirname(fileName)]
  const widest = name === 'trust' ? ['trust/index'] : [`${name}/parts`, `${folder}/parts`]
  return [...new Set(isEntry ? widest : [])]
    .filter((stem) => stem in entries && fileName !== `${stem}.d.ts`)
    .map((stem) => `export type {} from "${posix.relative(folder, stem).replace(/^(?!\.)/, './')}.js";`)
    .join('\n')
}

/** The declarations of Connect need the DOM library, so the package has a few of its own. */
const ownTypesOfConnect = {
  name: 'own-types-of-connect',
  resolveId: {
    order: 'pre',
    filter: { id: /^@connectrpc\/connect$/ },
    handler: () => join(ROOT, 'tools/types/connect.d.ts'),
  },
}

export function buildTypes(entries) {
  // The manager's sources do not state the type of each export, so they need the whole compiler.
  const generator = Object.values(entries).some((source) => source.startsWith('./manager/'))
    ? {
        generator: 'tsgo',
        tsgo: { moduleUrl: import.meta.resolve('typescript-native') },
        tsconfig: 'manager/tsconfig.json',
      }
    : { generator: 'oxc' }
  return bundle(
    {
      input: entries,
      external: allPackagesBut('@connectrpc/connect'),
      plugins: [
        ownTypesOfConnect,
        dts({ cwd: ROOT, dtsOnly: true, sourcemap: false, logger: { ...console, info: () => {} }, ...generator }),
      ],
    },
    { chunkFileNames: 'chunks/[name].js', postFooter: (chunk) => loadOtherEntryPoints(chunk, entries) },
  )
}
