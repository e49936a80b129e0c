// Turns the checked arguments of `task.start` into the plan of an isolated program.

import { basename, dirname } from 'node:path'
import { planEphemeral } from '../isolation/ephemeral-isolation.ts'
import type { IsolationCapabilities } from '../isolation/isolation-capabilities.ts'
import { homeIn } from '../isolation/open-view.ts'
import { type IsolationPlan, planIsolation } from '../isolation/task-isolation.ts'
import type { ProgramRequest } from './program-request.ts'
import type { ProgramFiles } from './task-files.ts'

/** Without namespaces, the request of an ephemeral program must have its temporary home already. */
export function planProgram(
  capabilities: IsolationCapabilities,
  { command, args, env, cwd, hide, share, isEphemeral, startsInHome }: ProgramRequest,
  { directory, user }: ProgramFiles,
): IsolationPlan {
  // `directory` has the form `DELIVERY_ROOT/ID/..data`. The last part is a link to the current set of files, and
  // `exchangeable` tells the plan so.
  const deliveryRoot = dirname(dirname(directory))
  const secretFiles = { deliveryRoot, taskId: basename(dirname(directory)), exchangeable: true }
  // Other programs of this task may run as the same user.
  const request = { command, args, env, hide, share, ...secretFiles, ...(user && { user, sharesUser: true }) }
  const hasNamespace = capabilities.levels[0] === 'namespace'
  if (isEphemeral && hasNamespace) return planEphemeral(capabilities, startsInHome ? request : { ...request, cwd })
  // Any other program has a home only if it has both a separate user and a namespace.
  const home = user !== undefined && hasNamespace ? homeIn(deliveryRoot) : '/'
  return planIsolation(capabilities, { ...request, cwd, env: { HOME: home, ...env } })
}
