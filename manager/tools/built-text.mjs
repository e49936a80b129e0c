// Changes to the text of bundled files, for which Rolldown has no option.
import { isBuiltin } from 'node:module'
import { posix } from 'node:path'

/**
 * An import of a built-in module reads all its exports, and some of them load further modules. For example, `node:http`
 * would load all of `fetch`. Rolldown has no option for this, and virtual modules would add files to load.
 */
export const withPlainBuiltins = (code) =>
  code.replace(/^import (?:\* as )?(.+) from "([\w:/]+)";$/gm, (line, names, name) =>
    isBuiltin(name)
      ? names
          .split(/(?<=^\w+), /)
          .map((part) => `const ${part.replaceAll(' as ', ': ')} = process.getBuiltinModule("${name}");`)
          .join(' ')
      : line,
  )

/** The prefix of an import that names a file of another build, by its path from `dist/cluster`. */
export const IN_DIST = 'dist:'

function pathFrom(file, target) {
  const path = posix.relative(posix.dirname(`/dist/cluster/${file}`), `/dist/cluster/${target}`)
  return path.startsWith('.') ? path : `./${path}`
}

/** Gives each import of another build's file its path. */
export const withPathsInDist = ([file, code]) => [
  file,
  code.replaceAll(new RegExp(`(?<=")${IN_DIST}([^"]+)`, 'g'), (_all, target) => pathFrom(file, target)),
]

/**
 * Moves each dynamic import into one small file. tsx rewrites each file that has one, and adds a source map of many
 * times its size. `pg` stays in its `try`, which tells a host's bundler that it is optional.
 */
export function withOneLoader(files, folder) {
  const loader = posix.join(folder, 'on-demand.js')
  const lines = new Set()
  const moved = [...files].map(([file, code]) => {
    const text = code.replaceAll(/\bimport\("(?!pg")([^"]+)"\)/g, (_all, from) => {
      const own = from.startsWith('.') ? posix.join(posix.dirname(file), from) : undefined
      const target = own === undefined ? from : pathFrom(loader, own)
      const name = `load_${target.replace(/^\.\/(.+)\.js$/, '$1').replaceAll(/\W/g, '_')}`
      // Without the comment, webpack writes a file for each part.
      lines.add(`export const ${name} = () => import(/* webpackMode: "eager" */ "${target}");\n`)
      return `__onDemand.${name}()`
    })
    return [file, text === code ? code : `import * as __onDemand from "${pathFrom(file, loader)}";\n${text}`]
  })
  return [...moved, [loader, [...lines].join('')]]
}
