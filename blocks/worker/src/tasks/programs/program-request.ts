// The arguments of `task.start`. In a namespace, a wrong path would only give an exit code, so each is checked first.
//
// `hide` lists the paths that the program must not see. The machine's level of isolation decides whether that can be
// enforced: `namespace` covers them with mounts, `uid` relies on their permissions, and `directory` cannot.

import { realpathSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import {
  ANYTHING,
  BOOLEAN,
  checkArgument,
  DIRECTORY,
  hideCredentials,
  listOf,
  numberRule,
  OBJECT,
  optional,
  plainClassOf,
  type Rule,
  type Rules,
  readOptions,
  STRING,
  textRule,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { LONGEST_TIMER_MS } from '@leastwise/base/node/clock.ts'
import { COMMAND, VARIABLES, WORDS } from '@leastwise/secrets/node/program-rules.ts'
import { systemCode, unavailable } from '@leastwise/secrets/node/system-error.ts'
import { forFile } from '@leastwise/secrets/reference.ts'
import { copyValue, type Secret } from '@leastwise/secrets/secret.ts'
import { isOpenToOthers, listBlocksToHide } from '../../isolation/exposed-files.ts'
import { checkCommand } from '../../isolation/inheritance.ts'
import type { IsolationCapabilities } from '../../isolation/isolation-capabilities.ts'
import type { IsolationRequest } from '../../isolation/isolation-request.ts'
import { isWithin } from '../../isolation/paths.ts'
import type { SecretsByName } from '../../placing/place-secrets.ts'
import type { StartOptions } from '../task-types.ts'
import { SIGNAL_NAME } from './program-signals.ts'

export interface ProgramRequest
  extends Required<Pick<IsolationRequest, 'args' | 'command' | 'cwd' | 'env' | 'hide' | 'share'>> {
  readonly isEphemeral: boolean
  /** Whether the program's home replaces `cwd`, once that home is known. */
  readonly startsInHome: boolean
}

const CALL = 'task.start'
const DEFAULT_ENV = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' }
const isMap = (value: unknown): value is ReadonlyMap<string, unknown> => plainClassOf(value as object) === 'Map'
const PATHS = listOf('a list of paths', DIRECTORY)
const FILES: Rule = {
  expected: 'a plain object or a Map',
  test: (value) =>
    OBJECT.test(value) &&
    (isMap(value) || plainClassOf(value as object) === 'Object' || Object.getPrototypeOf(value) === null),
}
const STOP_SIGNAL = textRule(
  'the name of a signal that a program can handle, such as SIGQUIT',
  (name) => SIGNAL_NAME.test(name) && name !== 'SIGKILL' && name !== 'SIGSTOP',
)
const GRACE_PERIOD = numberRule(
  `a whole number from 0 to ${LONGEST_TIMER_MS}`,
  (ms) => WHOLE_NUMBER.test(ms) && ms <= LONGEST_TIMER_MS,
)
const START_OPTIONS: Rules<StartOptions> = {
  env: optional(VARIABLES),
  cwd: optional(DIRECTORY),
  stdio: ANYTHING,
  share: optional(PATHS),
  hide: optional(PATHS),
  files: optional(FILES),
  ephemeral: optional(BOOLEAN),
  stopSignal: optional(STOP_SIGNAL),
  stopGraceMs: optional(GRACE_PERIOD),
}

/** Runs a check of the file system. Its error keeps its code, and gets a message that names the argument. */
function inspect<Result>(what: string, remedy: string, check: () => Result): Result {
  try {
    return check()
  } catch (error) {
    const code = systemCode(error)
    throw Object.assign(new Error(`${CALL}: ${hideCredentials(what)} cannot be used (${code}); ${remedy}`), { code })
  }
}

const realPathOf = (what: string, path: string): string =>
  inspect(`${what} ${path}`, 'create it, or correct the path', () => realpathSync(path))

function realDirectoryOf(what: string, path: string): string {
  // The slash makes a file fail.
  inspect(`${what} ${path}`, 'give a directory that exists', () => statSync(`${path}/`))
  return realPathOf(what, path)
}

export const readStartOptions = (options: StartOptions): StartOptions => readOptions(CALL, options, START_OPTIONS)

/** Checks the types, and copies the arguments. So a caller may change its own while the program starts. */
export function readRequest(command: string, args: readonly string[], options: StartOptions): ProgramRequest {
  checkArgument(CALL, 'command', command, COMMAND)
  checkArgument(CALL, 'args', args, WORDS)
  const { env = {}, cwd, hide = [], share = [], ephemeral: isEphemeral = false } = options
  // `spawn` also leaves out a variable that is undefined.
  const variables = Object.entries(env).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  )
  return {
    command,
    args: [...args],
    env: { ...DEFAULT_ENV, ...Object.fromEntries(variables) },
    cwd: resolve(cwd ?? '/'),
    hide: hide.map((path) => resolve(path)),
    share: share.map((path) => resolve(path)),
    isEphemeral,
    startsInHome: isEphemeral && cwd === undefined,
  }
}

export function wipeValues(values: ReadonlyMap<string, Secret> | undefined): void {
  for (const value of values?.values() ?? []) value[Symbol.dispose]()
}

/**
 * Copies the option `files`, so a caller may wipe its values while the program waits for room on the tmpfs. Wipe the
 * result.
 */
export function copyValues(files: SecretsByName): ReadonlyMap<string, Secret> {
  const entries: Iterable<readonly [string, unknown]> = isMap(files) ? files : Object.entries(files)
  const copies = new Map<string, Secret>()
  try {
    for (const [name, value] of entries) {
      checkArgument(CALL, 'a name in files', name, STRING)
      const copy = forFile(name, () => copyValue(value))
      copies.set(name, copy)
    }
    return copies
  } catch (error) {
    wipeValues(copies)
    throw error
  }
}

/**
 * Checks the paths of a request on this machine, and adds `home`, the identity's directory, to the hidden ones. It
 * adds the directories of open blocks too, if the program would have the rights to read them.
 *
 * @throws SecretsError `ISOLATION_UNAVAILABLE` if the level cannot hide a path.
 */
export function locateRequest(
  request: ProgramRequest,
  { levels: [level = 'directory'], root: isSuperuser }: IsolationCapabilities,
  home?: string,
): ProgramRequest {
  if (level === 'directory' && request.hide.length > 0)
    throw unavailable('this system cannot hide a path from a program; run the worker on Linux, or leave hide out here')
  const pathsToHide = request.hide.map((path) => realPathOf('the hidden path', path))
  const cwd = realDirectoryOf('cwd', request.cwd)
  // Without a namespace, only permissions hide a file. `home` needs no such check, because the permissions of the
  // worker's key hide that key already.
  const reachablePath = level === 'namespace' ? undefined : pathsToHide.find(isOpenToOthers)
  if (reachablePath !== undefined)
    throw unavailable(
      `this machine has no mount namespaces, and the program could reach ${reachablePath}; run chmod o-rwx on it`,
    )
  const identityPaths = home === undefined ? [] : [realPathOf("the identity's directory", home)]
  const share = request.share.map((path) => realDirectoryOf('share', path))
  const usedDirectories = [cwd, ...share]
  const blockPaths = level === 'namespace' && !isSuperuser ? listBlocksToHide(cwd, share, []) : []
  const hiddenPaths = [...new Set([...pathsToHide, ...identityPaths, ...blockPaths])]
  // A path inside a hidden directory is no longer there to be covered.
  const hide = hiddenPaths.filter((path) => !isWithin(dirname(path), hiddenPaths))
  // A hidden `/` covers every directory, but `isWithin` finds no path below `/`.
  const coveredDirectory = usedDirectories.find((path) => isWithin(path, hide) || hiddenPaths.includes('/'))
  if (coveredDirectory !== undefined)
    throw new RangeError(
      `${CALL}: ${coveredDirectory} is hidden from the program; choose a directory outside of hide and of the identity's directory`,
    )
  // The command is not quoted. A whole command line in its place may have a secret.
  inspect('the command', 'give the path of an executable file, and its arguments as a list', () =>
    checkCommand(request),
  )
  return { ...request, hide }
}
