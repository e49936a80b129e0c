// Turns the work that an operator wants to sign into a target, which is an entry of the signed list, and lists the
// signed work.
//
// A target has a length, a digest, and our own fields in `custom`. For an image, the digest is that of its manifest.
// For other work, it is that of the description itself.

import { createHash } from 'node:crypto'
import { ANYTHING, checkArgument, limit, OBJECT, type Rule, type Rules, readOptions, STRING } from '@leastwise/base'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { type ExactFields, readExactFields } from '../../admit/exact-fields.ts'
import { taggedName } from '../../admit/image-reference.ts'
import type { Permissions } from '../../admit/permissions.ts'
import { POLICY_NAME, type Policy, readPolicy } from '../../admit/policy.ts'
import { statementOf } from '../../admit/signed-work.ts'
import { customOf, readStatement, ZONE_MEMBER } from '../../admit/statement.ts'
import { TrustError } from '../../errors.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import { checkMembers } from '../../json/fields.ts'
import type { Json, JsonObject } from '../../json/json.ts'
import { jsonOf } from '../../json/json-of.ts'
import type { Target, Targets } from '../../metadata.ts'
import { isSealingTarget } from '../../sealed/sealed-targets.ts'
import { type ImageSearch, resolveImage } from '../images/resolve-image.ts'
import { describeReplacedSignatures } from './replaced-signatures.ts'

/**
 * Work to sign: a command, a named function or an image. Its fields have the same form as in `tasks.create`. A task
 * must have all of them with exactly these values. Only `may` holds permissions that a task need not use.
 *
 * @example
 * ```ts no-run needs a registry
 * import { passphraseWrapper } from 'leastwise/raftlog/node'
 * import { createPublisher } from 'leastwise/trust/node'
 *
 * const publisher = await createPublisher({ directory: 'trust', wrapper: passphraseWrapper('the passphrase') })
 * await publisher.sign({
 *   shop: { command: ['/opt/shop'], secrets: { db: 'db-password' }, templates: { 'shop.env': 'PASSWORD={{ db }}' } },
 *   bill: { handler: 'bill', secrets: { key: 'stripe-key' } },
 *   mysql: { image: 'registry.example/mariadb:10', may: { secrets: ['mysql-*'] } },
 * })
 * ```
 */
export interface SignableWork extends ExactFields {
  /** The program and its arguments. For an image, this replaces the image's default command. */
  readonly command?: readonly string[]
  /** The name of a function, as in `node.run(NAME, fn)`. The `spec` of its tasks is not signed. */
  readonly handler?: string
  /**
   * The image, named as tasks name it. The tag is resolved in the registry, and the resulting digest is signed.
   *
   * To sign without a registry, give the SHA-256 (hex) and the length of the manifest. The name of the work must then
   * be the name of the image, with its tag.
   */
  readonly image?: string | { readonly sha256: string; readonly length: number }
  /** Files that must have exactly this content on the node: their SHA-256 digests (hex), by path. */
  readonly files?: Readonly<Record<string, string>>
  /**
   * Patterns for additional resources that a task may request, such as secrets. By default there are none. A secret
   * that is permitted in this way can have a file with any owner and mode.
   */
  readonly may?: Permissions
  /** The only zone in which the work may run. It is required with `sealed`. */
  readonly zone?: string
  /**
   * If true, the output and the messages of work with `sealed` secrets are sent to the server, which may then
   * learn the secrets from them.
   */
  readonly openOutput?: boolean
}

/** {@link SignableWork} that can be signed without a registry, because any image is given by its manifest's digest. */
export interface WorkToSign extends SignableWork {
  readonly image?: { readonly sha256: string; readonly length: number }
}

/** Work that a role has signed. */
export interface ListedWork {
  readonly name: string
  readonly role: string
  /** When the work was signed, in epoch milliseconds. `null` if that is unknown, as when another tool has signed it. */
  readonly signedAt: number | null
  /**
   * The work, in the form that `sign` takes. The name of an image includes its digest. `null` if this release cannot
   * read the work.
   */
  readonly work: SignableWork | null
}

/** Work whose image, if it has one, is known by its manifest. */
interface ResolvedWork extends SignableWork {
  readonly image?: { readonly sha256: string; readonly length: number; readonly name?: string }
}

/** The parser of the nodes checks each value later, and refuses a wrong one with `METADATA_MALFORMED`. */
const LIMIT: Rule = limit({ ...ANYTHING, expected: 'a value' })

const WORK: Rules<SignableWork> = {
  command: ANYTHING,
  files: LIMIT,
  handler: ANYTHING,
  image: LIMIT,
  may: ANYTHING,
  openOutput: ANYTHING,
  zone: LIMIT,
  secrets: ANYTHING,
  sealed: ANYTHING,
  templates: ANYTHING,
  env: ANYTHING,
  identity: ANYTHING,
  secretSignal: ANYTHING,
  service: LIMIT,
  stopGraceMs: LIMIT,
  timeoutMs: LIMIT,
}

const RULE_OF_POLICY: Rules<Policy['rules'][number]> = {
  atLeast: ANYTHING,
  maxAgeMs: LIMIT,
  may: LIMIT,
  names: LIMIT,
  notary: ANYTHING,
  signers: ANYTHING,
  zones: LIMIT,
}

/** Like `readOptions`, for content that is signed. An unknown member is `METADATA_MALFORMED`, as it is for a node. */
function readContent<Content extends object>(
  call: string,
  what: string,
  content: Content,
  rules: NoInfer<Rules<Content>>,
): Content {
  checkMembers(Object.keys(content), Object.keys(rules), what)
  return readOptions(call, content, rules)
}

function toJson(content: object): JsonObject {
  try {
    return jsonOf(content) as JsonObject
  } catch (cause) {
    throw new TrustError(
      'METADATA_MALFORMED',
      'signed work and policies have only texts, whole numbers, lists and objects; correct the value',
      { cause },
    )
  }
}

/** Wraps `content` as the `custom` of a target. `read` is the parser of the nodes, and throws for invalid content. */
function toCheckedCustom(content: object, read: (content: JsonObject) => unknown): Json {
  const written = toJson(content)
  read(written)
  return customOf(written)
}

/** Returns the length and digest for a target that has no file. They are computed from `content` as canonical JSON. */
export const factsOf = (content: Json): object => {
  const bytes = canonicalJson(content)
  return { length: bytes.length, hashes: { sha256: createHash('sha256').update(bytes).digest('hex') } }
}

/**
 * Asks the registry for the digest of an image that is given by name.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`, and the codes of {@link resolveImage}.
 */
export async function resolveWork(work: SignableWork, search: ImageSearch): Promise<ResolvedWork> {
  const { image, ...rest } = readContent('publisher.sign', 'work to sign', work, WORK)
  // An undefined digest would be left out, and so allow any content.
  for (const digest of Object.values({ ...rest.files }))
    checkArgument('publisher.sign', "a file's digest", digest, STRING)
  if (image === undefined) return rest
  if (typeof image !== 'string') {
    checkArgument('publisher.sign', 'image.sha256', image.sha256, STRING)
    return { ...rest, image: { sha256: image.sha256, length: image.length } }
  }
  const { sha256, length, ...reference } = await resolveImage(image, search)
  return { ...rest, image: { sha256, length, name: taggedName(reference) } }
}

/**
 * Creates the target for signed work. Its digest does not depend on the signer or the time, so that the signatures of
 * several roles agree.
 *
 * @param signed - The time of signing, in epoch milliseconds.
 * @param former - The target that has the name so far.
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function workTarget(work: ResolvedWork, signed: number, former?: Target): object {
  const { command = [], handler, image, files = {}, may = {}, zone, openOutput, ...fields } = work
  // The exact fields are those that a task must have with exactly these values, such as `env` and `sealed`.
  const exact = readExactFields(toJson(fields))
  // `parseZone` throws for an invalid name.
  if (zone !== undefined) parseZone(zone)
  // `custom` holds the statement, which describes the work. The zone of work without sealed secrets goes into a
  // member beside the statement.
  const isSealed = exact.sealed !== undefined
  const besideStatement = !isSealed && zone !== undefined ? { [ZONE_MEMBER]: zone } : {}
  const kindWithoutImage = handler === undefined ? 'program' : 'function'
  const kind = image === undefined ? kindWithoutImage : 'image'
  // Undefined members are left out.
  const newerFields = { handler, image: image?.name, exact: Object.keys(exact).length === 0 ? undefined : exact }
  const untimedStatement = {
    kind,
    command,
    files,
    may,
    ...newerFields,
    zone: isSealed ? zone : undefined,
    openOutput: openOutput === false ? undefined : openOutput,
  }
  const customWithStatement = toCheckedCustom({ ...untimedStatement, signed }, readStatement) as JsonObject
  const custom = new Map([...customWithStatement, ...toJson(besideStatement)])
  if (kind === 'program' && command.length === 0)
    throw new TrustError('METADATA_MALFORMED', 'a program to be signed needs a command')
  // Work without an image has no manifest, so its description is hashed, without the time of signing.
  if (image === undefined) return { custom, ...factsOf(jsonOf({ ...untimedStatement, ...besideStatement })) }
  // An image's target also names the signatures that it replaces, so that a node may restart the image that it ran.
  const imageCustom = new Map([...custom, ...toJson(describeReplacedSignatures(former))])
  return { custom: imageCustom, length: image.length, hashes: { sha256: image.sha256 } }
}

function describeTarget(target: Target): Pick<ListedWork, 'signedAt' | 'work'> {
  const { sha256, length } = target
  const statement = statementOf(target)
  if (statement === 'malformed') return { signedAt: null, work: null }
  // A target without our fields comes from another tool, and counts as an image.
  if (statement === null) return { signedAt: null, work: { image: { sha256, length } } }
  const { kind, handler, image, command, exact, files, may, signed, zone, openOutput } = statement
  const work = {
    ...(handler === undefined ? {} : { handler }),
    ...(kind === 'image' ? { image: image === undefined ? { sha256, length } : `${image}@sha256:${sha256}` } : {}),
    ...(command.length === 0 ? {} : { command }),
    ...exact,
    ...(zone === undefined ? {} : { zone }),
    ...(openOutput === undefined ? {} : { openOutput }),
    ...(Object.keys(files).length === 0 ? {} : { files }),
    ...(Object.keys(may).length === 0 ? {} : { may }),
  }
  return { signedAt: signed, work }
}

/** Lists the work in the roles' lists of targets, sorted by name and role. */
export const listWork = (lists: readonly (readonly [role: string, list: Targets])[]): readonly ListedWork[] =>
  lists
    .flatMap(([role, { targets }]) =>
      [...targets]
        // The top role `targets` also lists the policy, the zones and the sealed values, which are not work.
        .filter(([name, target]) => role !== 'targets' || (name !== POLICY_NAME && !isSealingTarget(target)))
        .map(([name, target]) => ({ name, role, ...describeTarget(target) })),
    )
    .sort((one, other) => (`${one.name}\0${one.role}` < `${other.name}\0${other.role}` ? -1 : 1))

/** Refuses a policy with a limit that is undefined. JSON would leave that limit out. */
export function readPolicyToSign<Given extends Pick<Policy, 'rules'>>(givenPolicy: Given): Given {
  const rules = { managers: LIMIT, rules: ANYTHING } as Rules<Given>
  const policy = readContent('publisher.setPolicy', 'the policy', givenPolicy, rules)
  // `policyTarget` refuses the rules that are no objects.
  for (const rule of [policy.rules].flat())
    if (OBJECT.test(rule)) readContent('publisher.setPolicy', 'a rule of the policy', rule, RULE_OF_POLICY)
  return policy
}

/**
 * A policy is public. `readPolicy` accepts a private key before a public one, because a policy that was signed in that
 * form must stay in force.
 */
function checkPolicyToSign(content: JsonObject): void {
  const signers = readPolicy(content).rules.flatMap((rule) => rule.signers)
  if (signers.some((signer) => /PRIVATE\s+KEY/.test(signer)))
    throw new TrustError(
      'METADATA_MALFORMED',
      'a signer in the policy contains a private key, and a policy is public; give only the public key or the certificate',
    )
}

/**
 * Validates a policy, and creates the target that holds it.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export const policyTarget = (policy: Policy): object => {
  const custom = toCheckedCustom(policy, checkPolicyToSign)
  return { custom, ...factsOf(custom) }
}
