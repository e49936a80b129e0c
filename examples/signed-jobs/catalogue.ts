// Reads catalogue.json, which lists the jobs that the operator allows.

import { readFile } from 'node:fs/promises'
import { MAX_COMMAND_LENGTH, readName, readText, readTimeLimit } from '../job-runner/fields.ts'
import { describeError } from '../job-runner/http.ts'
import type { SignedFields } from './work.ts'

export interface Entry extends SignedFields {
  zones: string[]
  /** Lets the server read the output of a job with secrets. */
  openOutput: boolean
}

/** The entries by their names. */
export type Catalogue = Map<string, Entry>

/** Matches a brace, or a whole string. A colon behind the string makes it a name. */
const BRACE_OR_STRING = /[{}]|("(?:[^"\\]|\\.)*")\s*(:)?/g

export async function readCatalogue(): Promise<Catalogue> {
  return parseCatalogue(await readFile('catalogue.json'))
}

export function parseCatalogue(file: Uint8Array): Catalogue {
  const catalogue: Catalogue = new Map()
  let place = 'catalogue.json'
  try {
    // The decoder drops a byte order mark, and refuses each encoding but UTF-8.
    const text = new TextDecoder('utf-8', { fatal: true }).decode(file)
    const entries = readObject(JSON.parse(text))
    refuseRepeatedNames(text)
    for (const [name, entry] of Object.entries(entries)) {
      place = `catalogue.json, job ${JSON.stringify(name)}`
      catalogue.set(name, readEntry(entry))
    }
  } catch (error) {
    throw new Error(`${place}: ${describeError(error)}`)
  }
  return catalogue
}

/** `JSON.parse` silently drops the first of two jobs, or of two fields, with the same name. `json` must be valid. */
function refuseRepeatedNames(json: string): void {
  const namesOfOpenObjects: Set<string>[] = []
  for (const [token, quotedText = '', colon] of json.matchAll(BRACE_OR_STRING)) {
    if (token === '{') namesOfOpenObjects.push(new Set())
    if (token === '}') namesOfOpenObjects.pop()
    if (colon === undefined) continue
    const names = namesOfOpenObjects.at(-1)!
    const name = JSON.parse(quotedText) as string
    if (names.has(name)) throw new Error(`the name ${quotedText} appears twice`)
    names.add(name)
  }
}

/** It has the limits of the server, so that each signed job can be submitted. */
function readEntry(entry: unknown): Entry {
  const { command, zones, secretNames = [], limitSeconds, openOutput = false, ...others } = readObject(entry)
  const [unknownField] = Object.keys(others)
  if (unknownField !== undefined) throw new Error(`a job has no field ${JSON.stringify(unknownField)}`)
  if (typeof openOutput !== 'boolean') throw new Error('openOutput must be true or false')
  return {
    command: readText('command', command, MAX_COMMAND_LENGTH),
    zones: readNames('zones', zones),
    secretNames: readNames('secretNames', secretNames),
    limitSeconds: readTimeLimit(limitSeconds),
    openOutput,
  }
}

function readObject(value: unknown): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error('it must be a JSON object')
  return value as Record<string, unknown>
}

function readNames(field: string, value: unknown): string[] {
  if (!Array.isArray(value)) throw new Error(`${field} must be a list`)
  return value.map(readName)
}
