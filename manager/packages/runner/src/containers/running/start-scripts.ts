import { posix } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type EngineApi, getNestedField, isSuccessStatus, readPathStat } from '../engine/engine-api.ts'

/** What the command of a container and its start scripts show. */
export interface ContainerStart {
  /** Whether the container starts an init program, which has to be its first process. */
  readonly hasOwnInit: boolean
  /** Whether a shell or a package manager may stand between the first process and the program. */
  readonly hasWrapper: boolean
}

/** The command of a container, and the places in which the container looks for a program. */
export interface ContainerCommand {
  readonly words: readonly string[]
  readonly workingDirectory: string
  readonly searchPath: string
}

/** Returns a small file of a container, or the target of a link. Returns null if the file does not exist. */
export type ReadContainerFile = (path: string) => Promise<{ readonly text: string; readonly target: string } | null>

const INIT_PATTERN = /^(?:catatonit|(?:dumb-|my_|openrc-|runit-)?init|runit|runsvdir|s6-.+|systemd|tini(?:-static)?)$/
const SHELL_PATTERN = /^(?:a|ba|da)?sh$/
const PACKAGE_MANAGER_PATTERN = /^(?:np[mx]|pnpm|yarn)$/
const SHELL_SCRIPT_PATTERN = /^#!.{0,99}\b(?:(?:a|ba|da)?sh|execlineb)\b/
/** Matches a test such as `[ $$ = 1 ]`. */
const FIRST_PROCESS_TEST_PATTERN = /\$\$"?\s{0,9}(?:-eq|-ne|[!=]?=)\s{0,9}"?1\b/
/** An image cannot make the worker read more files, or larger ones. */
const MAX_FILES = 32
const MAX_SCRIPT_BYTES = 256 * 1024
/** In Go's file mode, the higher bits mark a directory, a device or another special file. */
const FIRST_SPECIAL_MODE = 0o1000
const TAR_BLOCK_BYTES = 512

const isInit = (word: string): boolean => INIT_PATTERN.test(posix.basename(word))
const splitWords = (line: string): readonly string[] => line.split(/[\s"';&|()=]+/)

/** Returns the content of the first file in a tar archive. */
function readFirstFile(archive: Buffer): string {
  for (let at = 0; at < archive.length;) {
    const size = Math.abs(Number.parseInt(archive.toString('latin1', at + 124, at + 136), 8)) || 0
    const start = at + TAR_BLOCK_BYTES
    // An extended header has the type `x`.
    if (archive.toString('latin1', at + 156, at + 157) !== 'x') return archive.toString('utf8', start, start + size)
    at = start + Math.ceil(size / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES
  }
  return ''
}

/** Reads the files of a container that need not run. A file that the engine does not give counts as missing. */
export const createContainerFileReader =
  (api: EngineApi, name: string, signal: AbortSignal): ReadContainerFile =>
  async (path) => {
    const request = { path: `/containers/${name}/archive`, query: { path }, signal }
    // The engine starts a process for each archive, but not for its headers alone.
    const response = (await api.stream({ method: 'HEAD', ...request })).resume()
    if (!isSuccessStatus(response.statusCode)) return null
    const stat = readPathStat(response)
    const [link, size, mode] = ['linkTarget', 'size', 'mode'].map((field) => getNestedField(stat, field))
    if (typeof link === 'string' && link !== '') return { text: '', target: link }
    if (!(Number(size) <= MAX_SCRIPT_BYTES && Number(mode) < FIRST_SPECIAL_MODE)) return { text: '', target: '' }
    const archive = await buffer(await api.stream({ method: 'GET', ...request })).catch(() => Buffer.alloc(0))
    return { text: readFirstFile(archive), target: '' }
  }

/**
 * Looks at the command of a container, and at the shell scripts that it runs with `exec`. An init is recognized by its
 * name, or by a test for process 1.
 */
export async function inspectStart(command: ContainerCommand, read: ReadContainerFile): Promise<ContainerStart> {
  const { words, workingDirectory, searchPath } = command
  const names = words.map((word) => posix.basename(word))
  let hasOwnInit = false
  let hasWrapper = names.some((name) => SHELL_PATTERN.test(name) || PACKAGE_MANAGER_PATTERN.test(name))
  const programs = new Set(words.slice(0, 1))
  const scan = (script: string): void => {
    for (const line of script.replaceAll('\\\n', ' ').split('\n')) {
      if (line.trimStart().startsWith('#')) continue
      const all = splitWords(line)
      const executed = all.includes('exec') ? all.slice(all.indexOf('exec')) : []
      hasOwnInit ||= FIRST_PROCESS_TEST_PATTERN.test(line) || executed.some(isInit)
      hasOwnInit ||= all.some((word) => word.startsWith('/') && isInit(word))
      for (const word of executed) if (/^[^$-]*\/|\.sh$/.test(word)) programs.add(word)
    }
  }
  scan(words.join('\n'))
  scan(`exec ${words.filter((word) => !/\s/.test(word)).join(' ')}`)
  let files = 0
  for (const program of programs) {
    if (SHELL_PATTERN.test(posix.basename(program))) continue
    const directories = program.includes('/') ? [workingDirectory] : [...searchPath.split(':'), workingDirectory]
    for (const directory of directories) {
      if (hasOwnInit || (files += 1) > MAX_FILES) return { hasOwnInit, hasWrapper }
      const file = await read(posix.resolve('/', directory, program))
      if (file === null) continue
      if (isInit(file.target)) hasOwnInit = true
      else if (file.target !== '') programs.add(file.target)
      else if (SHELL_SCRIPT_PATTERN.test(file.text) || program.endsWith('.sh')) {
        hasWrapper = true
        scan(file.text)
      }
      break
    }
  }
  return { hasOwnInit, hasWrapper }
}
