// The licences of the libraries that a built file contains.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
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
