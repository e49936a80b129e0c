// A program that runs with the worker's user sees whole directories. The blocks that are open at its start are hidden
// from it, but nothing can be hidden later. So no state is created in its view, and a stored one opens with a warning.

import { existsSync, readdirSync } from 'node:fs'
import type { ErrorClass } from '@leastwise/base/errors/coded-errors.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { futureRealPath } from './future-path.ts'

type RefusalClass = ErrorClass<'DATA_DIRECTORY_OPEN'>
/** Whether a file with this name belongs to the state that is to open. */
type FileTest = (name: string) => boolean
type ViewCheck = (directory: string, isStateFile: FileTest, Refusal: RefusalClass) => void

const CHECKS = Symbol.for('leastwise.program-views')
const REMEDY = 'open it before the program starts, or create the directory and give it to hide'

/** Has one check for each running program. The set is global, because each package has a copy of this module. */
function viewChecks(): Set<ViewCheck> {
  const shared = globalThis as { [CHECKS]?: Set<ViewCheck> }
  return (shared[CHECKS] ??= new Set())
}

const warnedDirectories = new Set<string>()

function refuseOrWarn(directory: string, isStateFile: FileTest, Refusal: RefusalClass): void {
  const problem = `a running program of a task can read and change the files in ${directory}`
  const hasState = existsSync(directory) && readdirSync(directory).some(isStateFile)
  if (!hasState) throw new Refusal('DATA_DIRECTORY_OPEN', `no state is created, because ${problem}; ${REMEDY}`)
  if (warnedDirectories.has(directory)) return
  warnedDirectories.add(directory)
  emitWarning(`${problem}; ${REMEDY}`, { code: 'LEASTWISE_SHARE' })
}

/**
 * Returns the function to call when the program has ended. The check comes from here, so that an application without
 * programs does not have it in its bundle.
 *
 * @param sees - Whether the program would read a block at this real path, although it is not meant to.
 */
export function addProgramView(sees: (realPath: string) => boolean): () => void {
  const check: ViewCheck = (directory, isStateFile, Refusal) => {
    if (sees(futureRealPath(directory))) refuseOrWarn(directory, isStateFile, Refusal)
  }
  viewChecks().add(check)
  return () => void viewChecks().delete(check)
}

/** Call it before a directory for a state is created or changed. */
export function checkProgramViews(directory: string, isStateFile: FileTest, Refusal: RefusalClass): void {
  for (const check of viewChecks()) check(directory, isStateFile, Refusal)
}
