import { RaftLogError } from 'leastwise/raftlog/parts'
import type { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { AppState } from '../../../../blocks/log/src/app-state/own-state.ts'
import { parseVersionedDeciders } from '../../../../blocks/log/src/app-state/rules.ts'

export const ownState = (decider: object): AppState =>
  new AppState({ name: 'the state', Refusal: RaftLogError, rules: parseVersionedDeciders('test', decider) })
export const stateAfter = (history: StateHistory, decider: object): unknown =>
  ownState(decider).liveAt('state', history)
export const push = (list: unknown[], event: unknown): unknown[] => {
  list.push(event)
  return list
}
