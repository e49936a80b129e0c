// A program that runs with the worker's user sees whole directories. The blocks that are open at its start are hidden
// from it, but nothing can be hidden later. So no state is created in its view, and a stored one opens with a warning.

import { existsSync, readdirSync } from 'node:fs'
import type { ErrorClass } from '@leastwise/base/errors/coded-errors.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { futureRealPath } from './future-path.ts'

/** Whether one running program would read a block at this real path, although it is not meant to. */
type ProgramView = (realPath: string) => boolean

const VIEWS = Symbol.for('leastwise.program-views')
const REMEDY = 'open it before the program starts, or create the directory and give it to hide'

/** The set is global, because each package has a copy of this module. */
function programViews(): Set<ProgramView> {
  const shared = globalThis as { [VIEWS]?: Set<ProgramView> }
  return (shared[VIEWS] ??= new Set())
}

/** Returns the function to call when the program has ended. */
export function addProgramView(view: ProgramView): () => void {
  programViews().add(view)
  return () => void programViews().delete(view)
}

const isSeenByProgram = (directory: string): boolean =>
  [...programViews()].some((sees) => sees(futureRealPath(directory)))

const warnedDirectories = new Set<string>()

/**
 * Call it before a directory for a state is created or changed.
 *
 * @param isStateFile - Whether a file with this name belongs to the state that is to open.
 */
export function checkProgramViews(
  directory: string,
  isStateFile: (name: string) => boolean,
  Refusal: ErrorClass<'DATA_DIRECTORY_OPEN'>,
): void {
  if (!isSeenByProgram(directory)) return
  const problem = `a running program of a task can read and change the files in ${directory}`
  const hasState = existsSync(directory) && readdirSync(directory).some(isStateFile)
  if (!hasState) throw new Refusal('DATA_DIRECTORY_OPEN', `no state is created, because ${problem}; ${REMEDY}`)
  if (warnedDirectories.has(directory)) return
  warnedDirectories.add(directory)
  emitWarning(`${problem}; ${REMEDY}`, { code: 'LEASTWISE_SHARE' })
}
