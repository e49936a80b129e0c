// A command may wait for its turn, and `decide` runs again after a lost race with another server. Each run must see the
// command as it was at the call, even if the application has changed it since.
//
// A source is one of the application's objects in the command.

import { isDeepStrictEqual } from 'node:util'
import { copyAll, isArrayBuffer, isBytes, layersOf, plainClassOf } from '@leastwise/base'

/** Calls `decide` with a kept command. */
export type WithCommand<Command> = <Result>(decide: (command: Command) => Result) => Result

const isBinary = (value: object): boolean => isBytes(value) || isArrayBuffer(value)

/** Lists the direct keys and values of an object, also hidden and inherited ones. A getter is listed, and not read. */
function membersOf(value: object, onGetter?: () => void): readonly unknown[] {
  const kind = plainClassOf(value)
  if (Array.isArray(value) || kind === 'Set') return [...(value as Iterable<unknown>)]
  if (kind === 'Date') return [Number(value)]
  const members: unknown[] = []
  if (kind === 'Map') {
    for (const [key, item] of value as Map<unknown, unknown>) members.push(key, item)
    return members
  }
  for (const layer of layersOf(value))
    for (const key of Reflect.ownKeys(layer)) {
      const field: { get?: unknown; value?: unknown } = Object.getOwnPropertyDescriptor(layer, key) ?? {}
      if (field.get !== undefined) onGetter?.()
      members.push(key, field.get ?? field.value)
    }
  return members
}

function hasMembers(source: object, expected: readonly unknown[]): boolean {
  const members = membersOf(source)
  return members.length === expected.length && members.every((member, at) => Object.is(member, expected[at]))
}

/** A deep copy of a command, which can tell how the command has changed since. */
class CommandCopy<Command> {
  readonly #copy: Command
  /** With a list of shared fields, even an empty one, `copyAll` copies the command itself although it has methods. */
  readonly #sharedFields: readonly PropertyKey[] | undefined
  readonly #copiesBySource = new Map<object, object>()
  readonly #membersBySource = new Map<object, readonly unknown[]>()
  readonly #binarySources: object[] = []
  readonly #sourcesWithGetter = new Set<object>()

  constructor(command: Command) {
    this.#sharedFields = plainClassOf(Object(command) as object) === 'Object' ? [] : undefined
    this.#copy = copyAll(command, this.#sharedFields, false, this.#copiesBySource)
    for (const [source, copy] of this.#copiesBySource) {
      // An instance of a class has no copy. If it is the command itself, its fields are watched anyway.
      if (copy === source && source !== command) continue
      const noteGetter = (): unknown => this.#sourcesWithGetter.add(source)
      if (isBinary(source)) this.#binarySources.push(source)
      else this.#membersBySource.set(source, membersOf(source, noteGetter))
    }
  }

  /** Returns the sources into which some code has written. */
  findWrittenSources(): object[] {
    const written = this.#binarySources.filter((bytes) => !isDeepStrictEqual(bytes, this.#copiesBySource.get(bytes)))
    for (const [source, members] of this.#membersBySource) if (!hasMembers(source, members)) written.push(source)
    return written
  }

  /** Also returns each source with a getter, because its result may have changed. */
  findChangedSources(): object[] {
    return [...this.findWrittenSources(), ...this.#sourcesWithGetter]
  }

  /** Returns the command with its earlier content. Only the changed sources, and those around them, are replaced. */
  restore(changedSources: readonly object[]): Command {
    const containers = new Map<unknown, object[]>()
    for (const copy of this.#copiesBySource.values()) containers.set(copy, [])
    for (const [source, copy] of this.#copiesBySource)
      if (this.#membersBySource.has(source)) for (const member of membersOf(copy)) containers.get(member)?.push(copy)

    const neededCopies = new Set(changedSources.map((source) => this.#copiesBySource.get(source)))
    // The loop also visits the copies that it adds.
    for (const copy of neededCopies) for (const container of containers.get(copy) ?? []) neededCopies.add(container)
    const intactSources = new Map<object, object>()
    for (const [source, copy] of this.#copiesBySource) if (!neededCopies.has(copy)) intactSources.set(copy, source)
    return copyAll(this.#copy, this.#sharedFields, false, new Map(), intactSources)
  }
}

/**
 * Keeps the present content of a command. An unchanged object without a getter keeps its identity, because `decide`
 * may look it up in a set. An instance of a class, such as a `Secret`, is never copied.
 */
export function keepCommand<Command>(command: Command): WithCommand<Command> {
  const atCall = new CommandCopy(command)
  return (decide) => {
    const changedSources = atCall.findChangedSources()
    const isUnchanged = changedSources.length === 0
    const given = isUnchanged ? command : atCall.restore(changedSources)
    const beforeDecide = isUnchanged ? atCall : new CommandCopy(given)
    const result = decide(given)
    // After a lost race, the application would act on what a discarded run has written.
    if (beforeDecide.findWrittenSources().length > 0)
      throw new TypeError('commit: decide has changed its command; return the value in an event')
    return result
  }
}
