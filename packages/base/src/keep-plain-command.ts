// Most commands are a few object literals and arrays, and nobody changes them. So this fast path of `keepCommand` only
// notes their members, and builds a copy after a change.

import { isProxy } from './copy-argument.ts'

type Fields = Record<string, unknown>

interface Note {
  readonly source: Fields
  readonly keys: readonly string[]
  readonly values: readonly unknown[]
}

const MAX_OBJECTS = 32

/** Returns null unless the keys describe the whole object. */
function plainKeysOf(source: object): readonly string[] | null {
  const isList = Array.isArray(source)
  if (Object.getPrototypeOf(source) !== (isList ? Array : Object).prototype) return null
  const keys = Object.keys(source)
  if (isList) return keys.length === source.length && (keys.at(-1) ?? '-1') === `${keys.length - 1}` ? keys : null
  const count = Object.getOwnPropertyNames(source).length + Object.getOwnPropertySymbols(source).length
  return keys.length === count ? keys : null
}

function takeNotes(command: Fields): readonly Note[] | null {
  const [sources, notes] = [[command], [] as Note[]]
  for (const source of sources) {
    const keys = isProxy(source) === false ? plainKeysOf(source) : null
    if (keys === null) return null
    const values: unknown[] = []
    for (const key of keys) {
      const { value, writable } = Object.getOwnPropertyDescriptor(source, key) as Fields
      if (writable === undefined || typeof value === 'function' || key in Object.prototype) return null
      const isNew = typeof value === 'object' && value !== null && !sources.includes(value as Fields)
      if (isNew && sources.push(value as Fields) > MAX_OBJECTS) return null
      values.push(value)
    }
    notes.push({ source, keys, values })
  }
  return notes
}

function isUnchanged({ source, keys, values }: Note): boolean {
  const present = plainKeysOf(source)
  return (
    present?.length === keys.length &&
    keys.every((key, at) => key === present[at] && Object.is(source[key], values[at]))
  )
}

function rebuild(notes: readonly Note[]): unknown {
  const copies = new Map<unknown, object>(notes.map(({ source }) => [source, Array.isArray(source) ? [] : {}]))
  for (const { source, keys, values } of notes)
    for (const [at, key] of keys.entries()) (copies.get(source) as Fields)[key] = copies.get(values[at]) ?? values[at]
  return copies.get(notes[0]?.source)
}

/** Returns null unless the command is small, and has only plain fields. */
export function keepPlainCommand<Command>(command: Command): (() => Command) | null {
  if (typeof command !== 'object' || command === null) return () => command
  const notes = takeNotes(command as Fields)
  return notes && (() => (notes.every(isUnchanged) ? command : (rebuild(notes) as Command)))
}
