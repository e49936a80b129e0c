import { TrustError } from '../errors.ts'
import { checkMembers, countIn, isObject, isSha256, listIn, objectIn, textIn } from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'
import { jsonOf } from '../json/json-of.ts'
import { type ExactFields, readExactFields } from './exact-fields.ts'
import { type Permissions, readPermissions } from './permissions.ts'

/**
 * What signers say of work. The optional members and the kind `function` are new in release 0.3. An older node cannot
 * read a statement that has one of them, and so refuses the work.
 */
export interface Statement {
  /** A program is run by the machine itself. Work that was signed as one kind never runs as another. */
  readonly kind: 'program' | 'image' | 'function'
  /** The name of a function. */
  readonly handler?: string
  /** The canonical `NAME` or `NAME:TAG` of an image. Without it, the name of the target is the name of the image. */
  readonly image?: string
  readonly exact?: ExactFields
  /** The program and its arguments, exactly. For an image, what is run instead of its own command; empty for that. */
  readonly command: readonly string[]
  /** SHA-256 in hex of files that the work needs, by path: the program itself, or its scripts. */
  readonly files: Readonly<Record<string, string>>
  /** What the work may have. */
  readonly may: Permissions
  /** When it was signed, in ms since 1970. */
  readonly signed: number
}

/** The member of a target's `custom` that is ours. */
const MEMBER = 'leastwise'

/** As `custom` of a target. */
export const customOf = (content: object): Json => jsonOf({ [MEMBER]: content })

/** What {@link customOf} was given, or `null` if a target has none. */
export function contentOf(custom: Json): JsonObject | null {
  if (!isObject(custom) || custom.get(MEMBER) === undefined) return null
  return objectIn(custom, MEMBER)
}

const MEMBERS = ['command', 'exact', 'files', 'handler', 'image', 'kind', 'may', 'signed']

/** @throws {@link TrustError} `METADATA_MALFORMED` */
export function readStatement(content: JsonObject): Statement {
  checkMembers(content.keys(), MEMBERS, 'signed work')
  const kind = textIn(content, 'kind')
  const command = listIn(content, 'command')
  const files = [...objectIn(content, 'files')].map(([path, sha256]) => {
    if (typeof sha256 !== 'string' || !isSha256(sha256))
      throw new TrustError('METADATA_MALFORMED', 'a signed file has no SHA-256')
    return [path, sha256.toLowerCase()] as const
  })
  if (!command.every((word) => typeof word === 'string'))
    throw new TrustError('METADATA_MALFORMED', 'the command of signed work is not a list of strings')
  const handler = content.has('handler') ? textIn(content, 'handler') : undefined
  const image = content.has('image') ? textIn(content, 'image') : undefined
  const isProgram = kind === 'program' && handler === undefined && image === undefined
  const isImage = kind === 'image' && handler === undefined
  const isFunction = kind === 'function' && (handler ?? '') !== '' && image === undefined && command.length === 0
  if (!isProgram && !isImage && !isFunction)
    throw new TrustError('METADATA_MALFORMED', 'signed work is one command, one image or one handler; give one of them')
  return {
    kind,
    ...(handler === undefined ? {} : { handler }),
    ...(image === undefined ? {} : { image }),
    ...(content.has('exact') ? { exact: readExactFields(objectIn(content, 'exact')) } : {}),
    command,
    files: Object.fromEntries(files),
    may: readPermissions(objectIn(content, 'may')),
    signed: countIn(content, 'signed', 0),
  }
}
