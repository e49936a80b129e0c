// Changes to the text of bundled files, for which Rolldown has no option.
import { existsSync, readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, posix } from 'node:path'
import { withSlashes } from '../portable.mjs'

const FOREIGN = /\/node_modules\/(?!@leastwise\/)/

/** The notices above foreign sources, each once: their licences want them kept. */
function noticesIn({ moduleIds }) {
  const foreign = moduleIds.map(withSlashes).filter((id) => FOREIGN.test(id))
  return [...new Set(foreign.map((id) => /^(\/\/.*\n)*/.exec(readFileSync(id, 'utf8'))[0]))].join('\n')
}

/** The folders of the foreign packages in a chunk. */
export const librariesIn = ({ moduleIds }) => [
  ...new Set(
    moduleIds
      .map(withSlashes)
      .flatMap((id) => /^.*\/node_modules\/(?!@leastwise\/)(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? []),
  ),
]

/** The licence of each foreign package in a chunk. A package without such a file has a notice above its sources. */
export function licencesIn(chunk) {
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

/** The prefix of an import that names a file of another build, by its path below dist. */
export const IN_DIST = 'dist:'

function pathFrom(file, target) {
  const path = posix.relative(posix.dirname(file), target)
  return path.startsWith('.') ? path : `./${path}`
}

/**
 * Moves each dynamic import into one small file. tsx rewrites each file that has one, and adds a source map of many
 * times its size. `pg` stays in its `try`, which tells a host's bundler that it is optional.
 */
export function withOneLoader(files, folder) {
  const loader = posix.join(folder, 'on-demand.js')
  const lines = new Set()
  const moved = [...files].map(([file, code]) => {
    const text = code.replaceAll(/\bimport\("(?!pg")([^"]+)"\)/g, (_all, from) => {
      const own = from.startsWith('.') ? posix.join(posix.dirname(file), from) : from.split(IN_DIST)[1]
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
