// Turns the checked arguments of `task.start` into the plan of an isolated program.

import { basename, dirname } from 'node:path'
import type { IsolationCapabilities } from '../../isolation/isolation-capabilities.ts'
import type { IsolationPlan } from '../../isolation/isolation-request.ts'
import { planProgramIsolation } from '../../isolation/task-isolation.ts'
import type { ProgramFiles } from '../files/task-files.ts'
import type { ProgramRequest } from './program-request.ts'

/** Without namespaces, the request must have its temporary home already. */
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
  return planProgramIsolation(capabilities, startsInHome ? request : { ...request, cwd }, isEphemeral)
}
