import { valuesOfMap } from '@leastwise/base'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { timeOfSubject } from '../parts/restore-checks.ts'
import { decodeMark, encodeMark, isPassingMark, type Mark } from './mark-codec.ts'

export type Marks = Pick<ClusterState, 'restoreChecks'>

/** Returns the time of a mark, or 0. */
export const markTimeOf = ({ restoreChecks }: Marks, mark: Mark): number =>
  timeOfSubject(restoreChecks, encodeMark(mark))

/** Lists the marks with their times. */
export const listMarks = ({ restoreChecks }: Marks): readonly (Mark & { readonly at: number })[] =>
  [...valuesOfMap(restoreChecks)].flatMap(({ subject, at }) => {
    const mark = decodeMark(subject)
    return mark === null ? [] : { ...mark, at }
  })

/** Returns the time up to which passing marks were dropped, or 0. */
export const pruneTimeOf = (state: Marks): number => markTimeOf(state, { kind: 'pruned' })

export function buildMarkCommands(state: ClusterState, mark: Mark, time: number): readonly ClusterCommand[] {
  // A clock that is behind must not write a mark that counts as pruned.
  const at = Math.max(time, isPassingMark(mark) ? pruneTimeOf(state) + 1 : 1)
  const command = { type: 'restore-checked', subject: encodeMark(mark), at } as const
  return [{ part: 'restoreChecks', command }]
}

/** Returns the command that drops the passing marks from before `end`, if there are any. */
export function buildPruneCommands(state: ClusterState, end: number): readonly ClusterCommand[] {
  let newest = 0
  for (const one of listMarks(state)) if (isPassingMark(one) && one.at < end) newest = Math.max(newest, one.at)
  return newest === 0 ? [] : buildMarkCommands(state, { kind: 'pruned' }, newest)
}
