import { checkString } from '@leastwise/base'
import { checkTarget, invalidReference, MAX_OWNER_ID, type Reference } from '@leastwise/secrets/reference.ts'
import { parseSecretName } from '@leastwise/secrets/secret-name.ts'

/**
 * The maximum length of the text that {@link parseReference} accepts, in UTF-16 code units. It has room for the longest
 * name, the longest target and the numbers.
 */
export const MAX_REFERENCE_LENGTH = 512

// Specification: secret reference
// - `source` or `src`: name of the secret: 1 to 64 of `a-zA-Z0-9._-`, a letter or digit at both ends. Upper and lower
//   case count as the same
// - `target`: one file name of 1 to 255 bytes, not `.` or `..`, without slash, comma, quote and control characters; the
//   name of the secret by default
// - `uid`, `gid`: owner of the file; the user and group of the task by default
// - `mode`: `0000` to `0777`; `0400` by default
// - `version`: a version of the secret; the current one by default
const KEYS: Readonly<Record<string, keyof Reference>> = {
  source: 'source',
  src: 'source',
  target: 'target',
  uid: 'uid',
  gid: 'gid',
  mode: 'mode',
  version: 'version',
}
const NUMBER = /^(?:0|[1-9][0-9]{0,9})$/
/** After a restore, a version is a time in milliseconds. A number of 15 digits is still a safe integer. */
const VERSION = /^[1-9][0-9]{0,14}$/
const MODE = /^0?[0-7]{3}$/

function parseOwner(text: string | undefined): number | null {
  if (text === undefined) return null
  const id = NUMBER.test(text) ? Number(text) : Number.NaN
  if (!(id <= MAX_OWNER_ID))
    throw invalidReference(
      `uid and gid must be decimal numbers from 0 to ${MAX_OWNER_ID}; leave them out for the task's own`,
    )
  return id
}

/**
 * Parses a reference to a secret: `source=NAME[,target=FILE][,uid=N][,gid=N][,mode=0400][,version=N]`. The keys may
 * come in any order, each at most once. `src` is an alias of `source`. The default target is the secret's name.
 *
 * This is Docker's long syntax, with two stricter defaults: the file belongs to the task's own user, and has mode 0400.
 *
 * @throws {@link SecretsError} `REFERENCE_INVALID` if the syntax or a value is invalid.
 * @throws {@link SecretsError} `SECRET_NAME_INVALID` if the source is not a valid name of a secret.
 */
export function parseReference(text: string): Reference {
  checkString('a reference', text)
  if (text.length > MAX_REFERENCE_LENGTH)
    throw invalidReference(`a reference must have at most ${MAX_REFERENCE_LENGTH} characters; shorten it`)
  const fields = new Map<keyof Reference, string>()
  for (const part of text.split(',')) {
    const cut = part.indexOf('=')
    const word = part.slice(0, Math.max(cut, 0))
    const key = Object.hasOwn(KEYS, word) ? KEYS[word] : undefined
    if (key === undefined)
      throw invalidReference(
        'a secret of a task takes source, target, uid, gid, mode and version, each as NAME=VALUE; correct the name',
      )
    if (fields.has(key)) throw invalidReference(`the key ${key} appears twice in a reference; remove one`)
    fields.set(key, part.slice(cut + 1))
  }
  const source = fields.get('source')
  if (source === undefined) throw invalidReference('the name of the secret is missing; add source=NAME')
  const name = parseSecretName(source)
  const target = fields.get('target') ?? name
  checkTarget(target)
  const mode = fields.get('mode') ?? '0400'
  if (!MODE.test(mode)) throw invalidReference('the mode does not have three octal digits; write for example 0400')
  const version = fields.get('version')
  if (version !== undefined && !VERSION.test(version))
    throw invalidReference('the version of a value must be a number from 1; leave it out for the current one')
  return {
    source: name,
    target,
    uid: parseOwner(fields.get('uid')),
    gid: parseOwner(fields.get('gid')),
    mode: Number.parseInt(mode, 8),
    ...(version === undefined ? {} : { version: Number(version) }),
  }
}
