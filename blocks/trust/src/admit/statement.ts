import { TrustError } from '../errors.ts'
import { checkMembers, countIn, isObject, isSha256, listIn, objectIn, textIn } from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'
import { jsonOf } from '../json/json-of.ts'
import { type ExactFields, readExactFields } from './exact-fields.ts'
import { type Permissions, readPermissions } from './permissions.ts'

/** The description of signed work that a target carries in its metadata. */
export interface Statement {
  /** A `program` runs directly on the node. Work that was signed as one kind never runs as another kind. */
  readonly kind: 'program' | 'image' | 'function'
  /** For the kind `function`, the name of the function. */
  readonly handler?: string
  /** The canonical `NAME` or `NAME:TAG` of an image. Without it, the name of the target is the name of the image. */
  readonly image?: string
  readonly exact?: ExactFields
  /** The only zone in which the work may run. Work with sealed secrets always has one. */
  readonly zone?: string
  /** Whether managers get the output of work with sealed secrets. */
  readonly openOutput?: true
  /** The exact program and arguments. For an image, they replace its default command, unless the list is empty. */
  readonly command: readonly string[]
  /** The SHA-256 digests (hex) of files that the work needs, such as the program or its scripts, by path. */
  readonly files: Readonly<Record<string, string>>
  /** The permissions of the work, such as the secrets that it can get. */
  readonly may: Permissions
  /** When the work was signed, in epoch milliseconds. */
  readonly signed: number
}

/** The member of a target's `custom` that is ours. */
const MEMBER = 'leastwise'

/** The member of a target's `custom` with the zone of work that has no sealed secret. Its statement has no zone. */
export const ZONE_MEMBER = 'leastwise.zone'

/** Wraps content as the `custom` field of a target, under the key `leastwise`. */
export const customOf = (content: object): Json => jsonOf({ [MEMBER]: content })

/** Returns the content that {@link customOf} has wrapped, or `null` if the field has no such content. */
export function contentOf(custom: Json): JsonObject | null {
  if (!isObject(custom) || custom.get(MEMBER) === undefined) return null
  return objectIn(custom, MEMBER)
}

const MEMBERS = ['command', 'exact', 'files', 'handler', 'image', 'kind', 'may', 'openOutput', 'signed', 'zone']

const malformed = (message: string): TrustError => new TrustError('METADATA_MALFORMED', message)

/** Reads the members that belong to sealed secrets. */
function readSealing(
  content: JsonObject,
  { sealed, secrets = {} }: ExactFields,
  may: Permissions,
): Pick<Statement, 'openOutput' | 'zone'> {
  if (sealed === undefined) {
    if (!content.has('zone') && !content.has('openOutput')) return {}
    throw malformed('only the statement of work with sealed secrets has openOutput or a zone; leave them out')
  }
  if (!content.has('zone')) throw malformed('work with sealed secrets needs their zone; add it')
  // A permitted variable could take a sealed value to a place that the signers have never seen.
  if (Object.values(may).some((patterns) => patterns.length > 0))
    throw malformed('work with sealed secrets is signed exactly; name each secret, and leave out patterns and may')
  if (Object.keys(sealed).some((file) => Object.hasOwn(secrets, file)))
    throw malformed('a sealed secret and another secret have the same file; give each its own')
  if ((content.get('openOutput') ?? true) !== true) throw malformed('openOutput is true or false; correct it')
  return { zone: textIn(content, 'zone'), ...(content.has('openOutput') ? { openOutput: true } : {}) }
}

/**
 * Reads and validates the statement of signed work.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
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
  const exact = content.has('exact') ? readExactFields(objectIn(content, 'exact')) : undefined
  const may = readPermissions(objectIn(content, 'may'))
  return {
    kind,
    ...(handler === undefined ? {} : { handler }),
    ...(image === undefined ? {} : { image }),
    ...(exact === undefined ? {} : { exact }),
    ...readSealing(content, exact ?? {}, may),
    command,
    files: Object.fromEntries(files),
    may,
    signed: countIn(content, 'signed', 0),
  }
}
