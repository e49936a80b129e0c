// The errors of `moveBlocks`. Their remedies depend on how far the move has come, because a wrong remedy could leave
// two live copies of a CA, or none.
//
// A move copies the state of blocks from one storage, the source, to another, the target. It closes the source, so that
// no server runs on it again. The option `targetIsLost` undoes a move: it lets the source open again.

import { type ErrorClass, errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import type { BlockErrorClass } from '../block/open-block.ts'

const PROBLEMS = {
  CLUSTER_EXISTS: 'exists in the target, or has moved from there; give an empty directory or store',
  CLUSTER_MISSING: 'is missing in the source; check the option from, or list your blocks in the option blocks',
  STATE_MOVED: 'has moved already; open the target of that move with clusterId, or see the option targetIsLost',
  STATE_TOO_LARGE: 'has too many events for one snapshot; open it, call lock to compact it, and repeat the move',
} as const

export type MoveErrorClass = BlockErrorClass & ErrorClass<keyof typeof PROBLEMS>

export const moveError = (Refusal: MoveErrorClass, code: keyof typeof PROBLEMS, name: string): Error =>
  new Refusal(code, `moveBlocks: "${name}" ${PROBLEMS[code]}`)

/** The source may have the only copy of its root, so this error must not sound like a finished move. */
export const notArrivedError = (Refusal: MoveErrorClass, name: string): Error =>
  new Refusal(
    'STATE_MOVED',
    `moveBlocks: "${name}" is closed in the source, and the target has a state that may be another one; keep the source until a target opens with your clusterId, or see the option targetIsLost`,
  )

export const reopenedError = (Refusal: MoveErrorClass, name: string): Error =>
  new Refusal(
    'CLUSTER_EXISTS',
    `moveBlocks: another call has reopened "${name}" in the source, so the target is a second copy; run your servers on only one copy, and delete the other`,
  )

const KEEP_BOTH = 'the target is written, so open it with your clusterId, and keep the source until that works'
const FINISH_OR_UNDO =
  'the move is unfinished, so correct this and repeat the call, or undo it with the option targetIsLost'

/**
 * Names the side in an error of a storage. Both sides may be stores, whose errors look the same.
 *
 * @param stage - At `begun`, no source waits for its target yet. At `halfway`, a source is closed, and its target is
 * not open yet. At `written`, all targets are filled. At these two stages, the usual remedy, such as a restore, is the
 * wrong one.
 */
export function withSideName(
  Refusal: MoveErrorClass,
  error: unknown,
  side: 'source' | 'target',
  stage: 'begun' | 'halfway' | 'written',
): unknown {
  if (!(error instanceof Refusal)) return error
  const code = String(errorCodeOf(error))
  // Undoing the move needs the key too.
  const keepsRemedy = stage === 'begun' || code.startsWith('KEY_FILE_')
  // An undo beside a target that opens would give two CAs. So once the target is written, the undo is advised only if
  // that target reads back damaged.
  const mayOpen = stage === 'written' && (side === 'source' || code === 'STORE_FAILED')
  const remedy = mayOpen ? KEEP_BOTH : FINISH_OR_UNDO
  // Each of our messages has its remedy after the last semicolon. That part is replaced.
  const text = keepsRemedy ? error.message : `${error.message.replace(/; [^;]*$/, '')}; ${remedy}`
  const cause = 'cause' in error ? { cause: error.cause } : {}
  return new (Refusal as ErrorClass<string>)(code, `moveBlocks: in the ${side}, ${text}`, cause)
}
