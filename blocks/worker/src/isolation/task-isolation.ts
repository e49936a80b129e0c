// Plans the command line that starts a task's program in isolation. It checks the request, and chooses the level of
// isolation. It starts nothing itself.

import { isAbsolute, join, resolve } from 'node:path'
import { ANYTHING, BOOLEAN, OBJECT, optional, type Rules, readOptions, STRING, withoutPrototype } from '@leastwise/base'
import { WORDS } from '@leastwise/secrets/node/program-rules.ts'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'
import { checkUser } from '@leastwise/secrets/reference.ts'
import type { IsolationCapabilities, IsolationLevel } from './isolation-capabilities.ts'
import { type IsolationPlan, type IsolationRequest, withSecretsVariable } from './isolation-request.ts'
import { CARRIER } from './isolation-script.ts'
import { planNamespace } from './namespace-plan.ts'

const REQUEST: Rules<IsolationRequest> = {
  deliveryRoot: STRING,
  taskId: STRING,
  exchangeable: optional(BOOLEAN),
  command: STRING,
  args: WORDS,
  env: OBJECT,
  cwd: optional(STRING),
  user: optional(OBJECT),
  sharesUser: optional(BOOLEAN),
  hide: optional(WORDS),
  share: optional(WORDS),
  level: ANYTHING,
}

// The variable names that a shell can export.
const VARIABLE = /^[A-Za-z_][A-Za-z0-9_]*$/

/** Refuses the paths, words and variables that no level can pass to a task safely. */
function checkRequestArguments(request: IsolationRequest): void {
  if (request.user !== undefined) checkUser('user', request.user)
  for (const path of [request.deliveryRoot, request.cwd ?? '/', ...(request.hide ?? []), ...(request.share ?? [])]) {
    if (!isAbsolute(path)) throw new TypeError('expected absolute paths in the request of a task')
  }
  // Node's own error would quote the string, which may be a secret. Its escapes would defeat the masking of secrets.
  if ([request.command, ...request.args, request.cwd].some((word: unknown) => String(word).includes('\0')))
    throw new TypeError('expected a program, arguments and a directory without a zero byte')
  if (request.share?.some((path) => resolve(path) === '/') === true)
    throw new RangeError('expected single directories to share with a task, not all of the machine')
  for (const [name, value] of Object.entries(request.env)) {
    // The rest of a name such as `KEY=VALUE` may be a secret.
    if (!VARIABLE.test(name) || name.startsWith(CARRIER) || value.includes('\0'))
      throw new RangeError(
        `the variable "${/^[\w.-]{0,64}/.exec(name)?.[0]}": expected names of variables from letters, digits and underscore, not starting with ${CARRIER}, and values without a zero byte`,
      )
  }
}

/** `root` says whether the worker is the superuser. */
function chooseLevel({ root, levels }: IsolationCapabilities, request: IsolationRequest): IsolationLevel {
  if (request.level !== undefined && !levels.includes(request.level)) {
    throw unavailable(
      `this machine does not allow the isolation level ${request.level}; take a weaker one or change the machine`,
    )
  }
  const level = request.level ?? levels[0] ?? 'directory'
  if (!root) {
    if (request.user === undefined) return level
    throw unavailable('only root can start a task as another user; leave the user out or run the worker as root')
  }
  if (level === 'directory' && request.level === undefined) {
    throw unavailable(
      "no isolation level works here; open the mount with reach 'tasks', or ask for the level directory and run tasks as the worker's own user",
    )
  }
  // The worker is root here. The level `directory` cannot change the user, and each other level must change it.
  if ((level === 'directory') !== (request.user === undefined)) {
    throw new RangeError('expected a user for a task that root starts, and none at the level directory')
  }
  return level
}

/**
 * Plans how to start a task so that it can read its own secret files. At the levels `namespace` and `uid`, it cannot
 * read those of other tasks. At level `namespace`, it also has its own home, `/tmp`, `/var/tmp` and `/dev/shm`.
 *
 * Pass the plan to {@link startTask}, which keeps the task from inheriting the worker's resources, and kills the
 * processes that the task leaves behind.
 *
 * @throws {@link SecretsError} `ISOLATION_UNAVAILABLE` if the machine does not allow the requested isolation.
 * @throws RangeError if a worker that is root passes no `user`, if the name of a variable is invalid, if `share`
 *   contains `/`, or if the task could not reach its command, `cwd` or `share`.
 * @throws TypeError if a path is not absolute, or the command, an argument or `cwd` has a zero byte.
 */
export function planIsolation(capabilities: IsolationCapabilities, request: IsolationRequest): IsolationPlan {
  return planProgramIsolation(capabilities, readOptions('planIsolation', request, REQUEST), false)
}

/** Does the work of {@link planIsolation}. In a namespace, an ephemeral program starts in its home. */
export function planProgramIsolation(
  capabilities: IsolationCapabilities,
  givenRequest: IsolationRequest,
  isEphemeral: boolean,
): IsolationPlan {
  // A request that omits a field must not inherit it from `Object.prototype`.
  const request = withoutPrototype(givenRequest)
  checkRequestArguments(request)
  const level = chooseLevel(capabilities, request)
  if (level === 'namespace') return planNamespace(capabilities, request, isEphemeral)
  const secretsDirectory = join(request.deliveryRoot, request.taskId)
  return {
    level,
    command: request.command,
    args: [...request.args],
    env: withSecretsVariable(request, secretsDirectory),
    cwd: request.cwd ?? '/',
    ...(request.user ?? {}),
    ...(request.sharesUser === true ? { sharesUser: true } : {}),
    secretsDirectory,
  }
}
