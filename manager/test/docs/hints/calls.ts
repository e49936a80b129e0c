// Takes calls of leastwise from the text of messages and pages.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'

/** The words that a user types in place of each placeholder. After `<`, it is the content of the file. */
export type Values = Readonly<Record<string, string | readonly string[]>>

export const page = (path: string): string =>
  readFileSync(join(import.meta.dirname, '../../../docs', path), 'utf8').replaceAll(/ \\\n +/g, ' ')

/** Returns the text of a page in `manager/examples/recipes`. */
export const recipe = (name: string): string => page(`../examples/recipes/${name}`)

/** Returns the part of a page from a heading on. */
export const pageFrom = (path: string, heading: string): string => page(path).split(`# ${heading}\n`)[1]!

/** Returns the call in `text` that begins with `start`. */
export function findCall(text: string, start: string): string {
  const call = new RegExp(
    `(?<=leastwise |run:? )${start}.*?(?=[.,:] | (?:if|later|with its|for each)\\b| [ >#]|[\`)]|$)`,
    'm',
  )
  expect(text).toMatch(call)
  return call.exec(text)![0]
}

export const fillIn = (call: string, values: Values): readonly string[] =>
  call.split(' ').flatMap((word) => values[word] ?? word)

/** Returns the arguments of the call in `text` that begins with `start`. */
export const argumentsIn = (text: string, start: string, values: Values = {}): readonly string[] =>
  fillIn(findCall(text, start), values)

/** Returns the flag with which `text` says to accept a rollback, and its value. */
export const acceptanceIn = (text: string, values: Values = {}): readonly string[] =>
  fillIn(/--accept-\S+ \w+/.exec(text)![0], values)
