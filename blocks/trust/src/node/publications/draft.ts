// Stores a draft, which is a change of the signed metadata that still waits for the signatures of other operators.
//
// The metadata has one file for each role, such as `root` or `targets`. A draft is a folder with the changed files.

import { createHash } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { TrustError } from '../../errors.ts'
import { canonicalJson, writeJson } from '../../json/canonical-json.ts'
import { isObject, listIn, objectIn, textIn } from '../../json/fields.ts'
import type { JsonObject } from '../../json/json.ts'
import { jsonOf } from '../../json/json-of.ts'
import { readObject } from '../../json/read-json.ts'
import { MAX_TARGETS_BYTES } from '../../limits.ts'
import { readBounded } from '../sources/bounded-read.ts'
import { createFolder, removePath, replaceFile } from './publisher-files.ts'
import { remembering } from './remembering.ts'

/** The body of a metadata file, with the signatures that it has so far. They are in hex, by key id. */
export interface Unfinished {
  readonly body: JsonObject
  readonly signatures: ReadonlyMap<string, string>
}

/** The unpublished metadata files of one change, by role. They are published together. */
export type Draft = ReadonlyMap<string, Unfinished>

const ENDING = '.json'

/** Encodes a body with its signatures as a metadata file. */
export const fileOf: (unfinished: Unfinished) => Uint8Array = remembering(({ body, signatures }) =>
  writeJson(jsonOf({ signatures: [...signatures].map(([keyid, sig]) => ({ keyid, sig })), signed: body })),
)

/** Returns an id for the content of a draft. It does not depend on the signatures that the draft has so far. */
export function draftId(draft: Draft): string {
  const bodies = [...draft].map(([role, { body }]) => [role, body] as const)
  return createHash('sha256')
    .update(canonicalJson(new Map(bodies)))
    .digest('hex')
    .slice(0, 16)
}

function readUnfinished(bytes: Uint8Array): Unfinished {
  const { members } = readObject(bytes)
  const signatures = listIn(members, 'signatures').map((signature) => {
    if (!isObject(signature)) throw new TrustError('METADATA_MALFORMED', 'a signature of the draft is no object')
    return [textIn(signature, 'keyid'), textIn(signature, 'sig')] as const
  })
  return { body: objectIn(members, 'signed'), signatures: new Map(signatures) }
}

function roleOf(file: string): string {
  try {
    return decodeURIComponent(file.slice(0, -ENDING.length))
  } catch {
    throw new TrustError('METADATA_MALFORMED', 'a file of the draft is not named after a role; take it away')
  }
}

/** Reads the draft in a directory. The result is empty if there is none. */
export async function readDraft(directory: string): Promise<Draft> {
  const names = await readdir(directory).catch(() => [])
  const draft = new Map<string, Unfinished>()
  for (const name of names.filter((each) => each.endsWith(ENDING) && !each.startsWith('.')).toSorted()) {
    const bytes = await readBounded(join(directory, name), MAX_TARGETS_BYTES)
    if (bytes !== null) draft.set(roleOf(name), readUnfinished(bytes))
  }
  return draft
}

/** Replaces the draft in a directory. An empty draft removes the directory. */
export async function writeDraft(directory: string, draft: Draft): Promise<void> {
  await removePath(directory)
  if (draft.size === 0) return
  await createFolder(directory)
  for (const [role, unfinished] of draft)
    await replaceFile(join(directory, `${encodeURIComponent(role)}${ENDING}`), fileOf(unfinished), 0o644)
}
