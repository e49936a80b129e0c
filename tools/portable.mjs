// What the tools need to give the same result on Linux, macOS and Windows. It has no dependencies, for `setup.mjs`.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, resolve, sep } from 'node:path'

export const withSlashes = (path) => path.replaceAll(sep, '/')

/** Finder and Explorer leave such files in the folders that they have shown. */
export const isClutter = (path) => /(^|[\\/])(\.DS_Store|\._[^\\/]*|Icon\r|Thumbs\.db|desktop\.ini)$/i.test(path)

/**
 * The sorted paths of all files and folders below `folder`, with slashes.
 *
 * @type {(folder: string) => string[]}
 */
export const pathsBelow = (folder) =>
  readdirSync(folder, { recursive: true })
    .filter((path) => !isClutter(path))
    .map(withSlashes)
    .sort()

/** Reads a text file, which an editor on Windows may have saved with CRLF. */
export const readText = (...path) => readFileSync(resolve(...path), 'utf8').replaceAll('\r\n', '\n')

/**
 * npm as it was started, else the one that came with this Node, else whatever the PATH has. On Windows, the last one is
 * a batch file, which Node does not start.
 */
export function npmCommand() {
  const own = process.env.npm_execpath
  const beside = [
    '../lib/node_modules/npm/bin/npm-cli.js',
    'node_modules/npm/bin/npm-cli.js',
    '../share/nodejs/npm/bin/npm-cli.js',
  ].map((path) => resolve(dirname(process.execPath), path))
  const script = [own, ...beside].find(
    (path) => path !== undefined && /npm-cli\.[cm]?js$/.test(path) && existsSync(path),
  )
  return script === undefined ? ['npm'] : [process.execPath, script]
}
