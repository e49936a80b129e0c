import { systemRandom } from '@leastwise/base/node/crypto.ts'
import type { RadiusStep } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { STATE_PART_NAMES, typedStateParts } from '../cluster-decider.ts'
import type {
  ClusterCommand,
  ClusterState,
  CommandsByPart,
  StatePartCommand,
  StatePartName,
  StatesByPart,
} from '../cluster-state.ts'
import { buildRestoreMarks } from '../restores/restore-marks.ts'
import type { BreakIn, IncidentResponse, Measure, Restore, Retirement } from './incident.ts'

type ClusterMeasure = Measure<StatesByPart, ClusterCommand>

interface FactsByIncident {
  readonly breakIn: BreakIn<StatesByPart>
  readonly restore: Restore<StatesByPart>
  readonly retirement: Retirement<StatesByPart>
}

/** What the manager commits in response to an incident, and what is left for the operator. */
export interface IncidentPlan {
  readonly commands: readonly ClusterCommand[]
  readonly steps: readonly RadiusStep[]
}

/** Steps are sorted by this rank. Ways into the cluster come first, because the other steps are useless without them. */
const STEP_RANKS: Readonly<Record<RadiusStep['kind'], number>> = {
  identity: 0,
  root: 1,
  'task-identity': 2,
  lock: 3,
  token: 4,
  'join-rule': 5,
  operator: 6,
  node: 7,
  grant: 8,
  service: 9,
  task: 10,
  setting: 11,
  'own-state': 12,
  verifier: 13,
  'reader-key': 14,
  secret: 15,
  source: 16,
  'removed-secret': 17,
}

/** Sorts steps with the most urgent first. */
export const compareSteps = (a: RadiusStep, b: RadiusStep): number => STEP_RANKS[a.kind] - STEP_RANKS[b.kind]

function listMeasuresOfPart<Part extends StatePartName, Kind extends keyof FactsByIncident>(
  part: Part,
  kind: Kind,
  facts: FactsByIncident[Kind],
): readonly Measure<StatesByPart, StatePartCommand<Part>>[] {
  const responses: {
    readonly [One in keyof FactsByIncident]: IncidentResponse<
      StatesByPart[Part],
      CommandsByPart[Part],
      FactsByIncident[One]
    >
  } = typedStateParts[part].incidents
  const respond: IncidentResponse<StatesByPart[Part], CommandsByPart[Part], FactsByIncident[Kind]> = responses[kind]
  if (typeof respond !== 'function') return []
  return [...respond(facts.cluster[part], facts)].map(({ commands = [], step, isDone }) => ({
    commands: commands.map((command): StatePartCommand<Part> => ({ part, command, now: facts.now })),
    ...(step === undefined ? {} : { step }),
    isDone: (after) => isDone?.(after[part]) ?? commands.length > 0,
  }))
}

/** Asks every state part for its response to an incident. */
export const listMeasures = <Kind extends keyof FactsByIncident>(
  kind: Kind,
  facts: FactsByIncident[Kind],
): readonly ClusterMeasure[] => STATE_PART_NAMES.flatMap((part) => listMeasuresOfPart(part, kind, facts))

export const toIncidentPlan = (measures: readonly ClusterMeasure[]): IncidentPlan => ({
  commands: measures.flatMap(({ commands = [] }) => commands),
  steps: measures.flatMap(({ step }) => step ?? []).sort(compareSteps),
})

/** Plans the first log entry after a restore or an accepted rollback. A rollback that nodes show is not announced. */
export const planRestore = (cluster: ClusterState, now: number, isAnnounced = true): IncidentPlan =>
  toIncidentPlan([
    { commands: buildRestoreMarks(cluster, now, isAnnounced) },
    ...listMeasures('restore', { cluster, now, random: systemRandom }),
  ])

/** The log in which a manager is retired. */
export interface RetirementPlace {
  /** True for etcd, where every manager can read the log. */
  readonly isLogShared: boolean
}

/**
 * Plans the retirement of a manager. The plan is empty for a node that has never been a manager. Commit the commands
 * before the node is removed from the membership, in the same log entry.
 */
export function planRetirement(
  cluster: ClusterState,
  nodeId: string,
  now: number,
  { isLogShared }: RetirementPlace,
): IncidentPlan {
  const node = nodeOf(cluster.membership, nodeId)
  const isListed = cluster.managers.has(nodeId)
  if (node === null || (node.role === 'worker' && node.roleEpoch === 0 && !isListed)) return toIncidentPlan([])
  // A log in a directory or in PostgreSQL may come from a backup of etcd. The managers that it lists have read it there.
  const couldReadLog = node.role === 'manager' && (isLogShared || isListed)
  return toIncidentPlan(listMeasures('retirement', { cluster, nodeId, now, couldReadLog }))
}
