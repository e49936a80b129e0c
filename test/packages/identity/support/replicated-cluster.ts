// Three replicas of `clusterRegistry` on one log. Commands are signed on any replica, which may lag, and then reach the
// log late, twice or never. Two replicas decide the logged commands themselves, and the third applies the events.
import * as id from 'leastwise/identity'
import type { Dice } from '../../../support/dice.ts'
import { decide, evolve, initial, throughJson } from './pure-host.ts'

interface Proposal {
  readonly command: id.ClusterCommand
  /** Runs after each commit that `decide` has not refused. `before` is the state on which it has decided. */
  readonly onCommit: (events: readonly id.ClusterEvent[], before: id.Cluster) => Promise<void> | void
}

interface LogEntry {
  readonly command: id.ClusterCommand
  readonly events: readonly id.ClusterEvent[]
}

/** Returns the events of a command, or the code of its refusal. Any other error fails the test. */
function outcomeOf(state: id.Cluster, command: id.ClusterCommand): readonly id.ClusterEvent[] | string {
  try {
    return decide(state, command)
  } catch (error) {
    if (error instanceof id.IdentityError) return error.code
    throw error
  }
}

export class ReplicatedCluster {
  /** The first replica leads, and never lags. */
  readonly replicas = [0, 1, 2].map(() => ({ state: initial, applied: 0 }))
  /** The types of the events and the codes of the refusals so far. */
  readonly outcomes = new Set<string>()
  readonly #log: LogEntry[] = []
  readonly #proposals: Proposal[] = []
  readonly #dice: Dice

  constructor(dice: Dice) {
    this.#dice = dice
  }

  get newest(): id.Cluster {
    return this.replicas[0]!.state
  }

  get any(): id.Cluster {
    return this.#dice.pick(this.replicas).state
  }

  propose(command: id.ClusterCommand, onCommit: Proposal['onCommit'] = () => undefined): void {
    this.#proposals.push({ command: throughJson(command), onCommit })
  }

  async commit(command: id.ClusterCommand, onCommit: Proposal['onCommit'] = () => undefined): Promise<void> {
    const before = this.newest
    const outcome = outcomeOf(before, command)
    const events = typeof outcome === 'string' ? [] : throughJson(outcome)
    this.#log.push({ command, events })
    this.#catchUp(0)
    if (typeof outcome === 'string') {
      this.outcomes.add(outcome)
      return
    }
    for (const { type } of events) this.outcomes.add(type)
    await onCommit(events, before)
  }

  /** Commits or loses some of the proposals, in any order. Some stay, and come again. */
  async deliver(): Promise<void> {
    const dice = this.#dice
    while (this.#proposals.length > 0 && !dice.oneIn(4)) {
      const position = dice.below(this.#proposals.length)
      const { command, onCommit } = this.#proposals[position]!
      if (!dice.oneIn(4)) this.#proposals.splice(position, 1)
      if (!dice.oneIn(8)) await this.commit(command, onCommit)
    }
    const position = dice.below(this.replicas.length)
    this.#catchUp(position)
    const replica = this.replicas[position]!
    if (dice.oneIn(3)) replica.state = throughJson(replica.state)
  }

  catchUpAll(): void {
    for (const position of this.replicas.keys()) this.#catchUp(position)
  }

  #catchUp(position: number): void {
    const replica = this.replicas[position]!
    for (const entry of this.#log.slice(replica.applied)) {
      const outcome = position === 2 ? [...entry.events, ...entry.events] : outcomeOf(replica.state, entry.command)
      if (typeof outcome !== 'string') replica.state = outcome.reduce(evolve, replica.state)
    }
    replica.applied = this.#log.length
  }
}
