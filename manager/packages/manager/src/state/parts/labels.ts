import { isDeepStrictEqual } from 'node:util'
import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { NO_LABELS, type NodeLabels } from '@leastwise/contract'
import type { StatePart } from '../state-part.ts'

/** Sets all labels of a node, or the labels that a join token gives to its nodes. */
export interface LabelsSet {
  readonly type: 'labels-set'
  readonly of: 'nodes' | 'tokens'
  readonly id: string
  readonly labels: NodeLabels
}

/**
 * The labels by the id of a node or token. Only members and stored tokens have an entry, so their limits also limit the
 * size of this state.
 */
export type Labels = Readonly<Record<LabelsSet['of'], ImmutableMap<LabelsSet>>>

/** Returns the labels of a node or token. The result is frozen, because programs get it as `peer.labels`. */
export const labelsOf = (state: Labels, of: LabelsSet['of'], id: string): NodeLabels =>
  lookUpEntry(state[of], id)?.labels ?? NO_LABELS

/** Returns the member `labels` for an answer, or no member if there are no labels. */
export function labelsFieldOf(state: Labels, of: LabelsSet['of'], id: string): { readonly labels?: NodeLabels } {
  const found = lookUpEntry(state[of], id)
  return found === null ? {} : { labels: { ...found.labels } }
}

export const withoutLabels = (state: Labels, of: LabelsSet['of'], id: string): Labels =>
  lookUpEntry(state[of], id) === null ? state : { ...state, [of]: withoutEntry(state[of], id) }

/** Returns the command that sets labels. The command writes nothing if the labels are unchanged. */
export const buildSetLabelsCommand = (of: LabelsSet['of'], id: string, labels: NodeLabels = NO_LABELS) =>
  ({ part: 'labels', command: { type: 'labels-set', of, id, labels } }) as const

const checkLabelsStep = (why: string) => ({ step: { kind: 'node', id: 'all', why, command: ['node', 'ls'] } }) as const

export const labelsStatePart: StatePart<Labels, LabelsSet, LabelsSet> = {
  initial: { nodes: emptyImmutableMap(), tokens: emptyImmutableMap() },

  decide: (state, command) =>
    isDeepStrictEqual(labelsOf(state, command.of, command.id), command.labels) ? [] : [command],

  evolve(state, event) {
    const { of, id, labels } = event
    if (Object.keys(labels).length === 0) return withoutLabels(state, of, id)
    return { ...state, [of]: withEntry(state[of], id, { ...event, labels: Object.freeze({ ...labels }) }) }
  },

  *history({ nodes, tokens }) {
    yield* valuesOfMap(nodes)
    yield* valuesOfMap(tokens)
  },

  readers: { none: 'Secrets are not granted or restricted by labels.' },
  incidents: {
    breakIn: ({ nodes }, { isManager }) =>
      isManager && nodes.size > 0
        ? [checkLabelsStep('the manager may have changed the labels of nodes; check them')]
        : [],
    restore: ({ nodes }) =>
      nodes.size > 0
        ? [checkLabelsStep('Nodes have their former labels. Repeat the changes that were made since')]
        : [],
    retirement: { unaffected: 'Labels do not depend on the manager that set them.' },
  },

  kinds: { 'labels-set': { effect: 'takes' } },
}
