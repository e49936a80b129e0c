// One copy of an application's state in memory, which is computed from the stored history.

import type { ErrorClass } from '@leastwise/base'
import type { StateHistory } from './history.ts'
import { addNewFields, withNewFields } from './initial-fields.ts'
import type { VersionedDecider, VersionedDeciders } from './rules.ts'
import { copyOfState, type EncodedState, tryEncodeState } from './state-text.ts'

/** What all replicas of one state share. */
export interface StateReplicaContext {
  readonly rules: VersionedDeciders
  /** The name of the state, for error messages. */
  readonly name: string
  readonly Refusal: ErrorClass<'STATE_TOO_LARGE' | 'STATE_TOO_NEW' | 'STATE_UNREADABLE'>
  /** Recent states that could not become checkpoints, because they cannot be stored or come from a migration. */
  readonly encodings: Map<StateHistory, EncodedState>
}

/** A state during a replay, with the version of the decider whose shape it has. */
interface Stage {
  readonly state: unknown
  readonly version: number
}

/** `evolve` may change the state in place, so no event can be undone. To get an earlier state, it is rebuilt. */
export class StateReplica {
  readonly #context: StateReplicaContext
  #held: { readonly at: StateHistory; readonly value: unknown } | null = null
  /** Stored events on which `evolve` has failed. They get a copy of the state, because it may only have been frozen. */
  readonly #retried = new WeakSet<StateHistory>()
  /** Stored events on which `evolve` has failed with that copy too. They go to `recover`, with this error. */
  readonly #failed = new WeakMap<StateHistory, unknown>()

  constructor(context: StateReplicaContext) {
    this.#context = context
  }

  /** The position of the state that this replica holds. */
  get at(): StateHistory | null {
    return this.#held?.at ?? null
  }

  hold(at: StateHistory, value: unknown): void {
    this.#held = { at, value }
  }

  forget(): void {
    this.#held = null
  }

  /**
   * Returns the state at the end of a history, migrated to the current version of the decider.
   *
   * @throws `STATE_TOO_NEW`, `STATE_UNREADABLE`.
   */
  valueAt(history: StateHistory): unknown {
    if (this.#held?.at === history) return this.#held.value
    const { name, rules, Refusal } = this.#context
    if (history.version > rules.current.version)
      throw new Refusal(
        'STATE_TOO_NEW',
        `${name} has version ${history.version}, and this program knows version ${rules.current.version}; update the program`,
      )
    try {
      const advanced = this.#advanceHeld(history)
      const value = advanced === undefined ? this.#replay(history) : advanced
      this.hold(history, value)
      return value
    } catch (error) {
      throw new Refusal(
        'STATE_UNREADABLE',
        `${name} cannot be computed from what is stored; correct your function evolve or migrate, or pass the option recover`,
        { cause: error },
      )
    }
  }

  /** Gives up the held state, and applies the later events to it. Returns undefined if that is not possible. */
  #advanceHeld(history: StateHistory): unknown {
    const held = this.#held
    if (held === null) return undefined
    this.forget()
    const { start, steps } = history.since((position) => position.equals(held.at))
    if (!start.equals(held.at) || !this.#suitsMigratedState(steps[0])) return undefined
    try {
      return steps.reduce((state, step) => this.#context.rules.current.evolve(state, step.copyOfEvent()), held.value)
    } catch {
      // `#replay` retries or recovers the event.
      return undefined
    }
  }

  /** Applies the events to a copy of the newest checkpoint or encoding. */
  #replay(history: StateHistory): unknown {
    const { rules, encodings } = this.#context
    const { start, steps } = history.since((at, next) => encodings.has(at) && this.#suitsMigratedState(next))
    // A failed `evolve` may have changed a part of the state, so the replay then goes back to this point.
    let restart = { index: 0, stage: (): Stage => this.#stageAt(start, steps[0]) }
    let stage = restart.stage()
    let index = 0
    for (let step = steps[index]; step !== undefined; step = steps[index]) {
      const next = this.#tryStep(stage, step)
      stage = next ?? restart.stage()
      index = next === null ? restart.index : index + 1
      // The point moves past each retried event. Otherwise each frozen state would repeat all earlier events.
      const encoded = next !== null && this.#retried.has(step) ? tryEncodeState(next.state) : null
      const { version } = stage
      if (encoded !== null) restart = { index, stage: () => ({ state: copyOfState(encoded), version }) }
    }
    return this.#migrate(stage, rules.current)
  }

  /** Applies a stored event. Returns null if it has failed, and deserves another try. */
  #tryStep(stage: Stage, step: StateHistory): Stage | null {
    const rule = this.#ruleFor(step)
    const { version } = rule
    const recover = rule.recover ?? this.#context.rules.current.recover
    const state = this.#migrate(stage, rule)
    if (recover !== null && this.#failed.has(step))
      return { state: recover(state, step.copyOfEvent(), this.#failed.get(step)), version }
    const encoded = this.#retried.has(step) ? tryEncodeState(state) : null
    try {
      return { state: rule.evolve(encoded === null ? state : copyOfState(encoded), step.copyOfEvent()), version }
    } catch (error) {
      if (!this.#retried.has(step)) this.#retried.add(step)
      else if (recover === null) throw error
      else this.#failed.set(step, error)
      return null
    }
  }

  /** Returns a new copy of the state with which a replay begins. */
  #stageAt(start: StateHistory, firstStep: StateHistory | undefined): Stage {
    const { rules, encodings } = this.#context
    const encoded = this.#suitsMigratedState(firstStep) ? encodings.get(start) : undefined
    if (encoded !== undefined) return { state: copyOfState(encoded), version: rules.current.version }
    const rule = firstStep === undefined ? rules.current : this.#ruleFor(firstStep)
    if (start.checkpoint === null) return { state: copyOfState(rule.initial), version: rule.version }
    const state = start.checkpoint.copy()
    if (state !== undefined) {
      // Without the checkpoint, this decider would replay its events. If it converts the state, the fields are its job.
      const { version, migrate, initial } = this.#ruleFor(start)
      const isConverted = version !== start.version && migrate !== null
      const { initialNames } = start.checkpoint
      return { state: isConverted ? state : addNewFields(state, initialNames, initial), version: start.version }
    }
    // Release 0.2 stored any result of `evolve`, even `undefined`.
    const error = new TypeError('a snapshot holds no state, because evolve once returned nothing')
    const recover = rule.recover ?? rules.current.recover
    if (recover === null) throw error
    return { state: recover(copyOfState(rule.initial), undefined, error), version: rule.version }
  }

  /** Returns the oldest decider that knows the version of this event. */
  #ruleFor(step: StateHistory): VersionedDecider {
    const { all, current } = this.#context.rules
    return all.find((rule) => rule.version >= step.version) ?? current
  }

  /** A state in memory has the current version, so it cannot take an event that belongs to an earlier decider. */
  #suitsMigratedState(step: StateHistory | undefined): boolean {
    return step === undefined || this.#ruleFor(step) === this.#context.rules.current
  }

  /** Converts a state, through each version between, to the version of `target`. */
  #migrate({ state, version }: Stage, target: VersionedDecider): unknown {
    const { all } = this.#context.rules
    const formerNames = (): readonly string[] | undefined => all.find((rule) => rule.version === version)?.initialNames
    for (const rule of all) {
      if (rule.version <= version || rule.version > target.version) continue
      state = rule.migrate === null ? withNewFields(state, formerNames(), rule.initial) : rule.migrate(state, version)
      version = rule.version
    }
    return state
  }
}
