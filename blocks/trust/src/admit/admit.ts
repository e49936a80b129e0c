import { copyData } from '@leastwise/base'
import { TrustError, type TrustErrorCode } from '../errors.ts'
import { CLOCK_TOLERANCE_MS } from '../limits.ts'
import { findTarget, type Repository, type SignedTarget } from '../verify/repository.ts'
import { compareTask } from './compare-task.ts'
import type { ExactFields } from './exact-fields.ts'
import { type Candidate, imageCandidate, namedImageCandidate, tagsOf } from './image-candidates.ts'
import { parseImage } from './image-reference.ts'
import type { Permissions } from './permissions.ts'
import { isPem, type Rule } from './policy.ts'
import { namedImages, ruleFor } from './rules.ts'
import { listPlainUnderSealedNames } from './sealed-zone.ts'
import { signedWorkOf, statementOf, workKey } from './signed-work.ts'
import type { Statement } from './statement.ts'

/** Describes a task that a node is asked to run, so that {@link admit} can check it against the signed metadata. */
export interface Task {
  /** The image, such as `registry.example/app:1.2`, with or without a digest. `null` for a program or a function. */
  readonly image: string | null
  /** The name of the registered function to run. Such a task has no image and no command. */
  readonly handler?: string
  /** The program and its arguments. For an image, this replaces the image's default command, unless it is empty. */
  readonly command: readonly string[]
  /** The resources that the task requests, by kind: `secrets`, `mounts`, `environment`, or a custom kind. */
  readonly wants: Permissions
  /** The task's secret files, templates and so on. Leave their secrets and variables out of `wants`. */
  readonly fields?: ExactFields
  /** True for a task that already runs. Expired metadata and signatures older than `maxAgeMs` are then accepted. */
  readonly isRunning?: boolean
  /** The SHA-256 (hex) of files on the node, by path. {@link admit} asks for them with the denial `FILE_UNKNOWN`. */
  readonly files?: Readonly<Record<string, string>>
  /** The result of `imageSignatures`. {@link admit} asks for it with the denial `SIGNATURES_UNKNOWN`. */
  readonly signatures?: ImageSignatures | null
}

/** The digest of an image in its registry, and the keys of the policy that have signed it. */
export interface ImageSignatures {
  /** The SHA-256 digest of the image's manifest, in hex. */
  readonly sha256: string
  /** The tag that the task names, if it resolves to this digest. */
  readonly tag?: string
  /** The keys of the policy that have signed this digest, in the same PEM text as in the policy. */
  readonly keys: readonly string[]
}

/** The properties of the node that would run a task. A policy can restrict work to the nodes of some zones. */
export interface TaskNode {
  readonly zone: string | null
  /**
   * The zone in the node's certificate, which a manager has chosen. If `zone` is null, this one is compared with the
   * zone of signed work that has no sealed secret. It never counts for the `zones` of a policy.
   */
  readonly certifiedZone?: string | undefined
}

/** The code of a reason why {@link admit} does not allow a task. */
export type DenialCode =
  | TrustErrorCode
  | 'NOT_VERIFIED'
  | 'NOT_SIGNED'
  | 'NO_RULE'
  | 'SIGNERS_MISSING'
  | 'SIGNED_TOO_LONG_AGO'
  | 'SIGNED_IN_FUTURE'
  | 'OTHER_ZONE'
  | 'NOT_PERMITTED'
  | 'FIELD_DIFFERS'
  | 'FILE_DIFFERS'
  | 'FILE_UNKNOWN'
  | 'SIGNATURES_UNKNOWN'

/** One reason why {@link admit} does not allow a task. */
export interface Denial {
  readonly code: DenialCode
  /**
   * The item concerned, such as `secrets: db-password`, a file's path or the work's name. `null` for the whole task.
   */
  readonly subject: string | null
  /** The roles and keys whose signatures the rule lacks, written as in the policy. */
  readonly missing?: readonly string[]
  /** True if no role's signature can resolve this denial. The policy must change, or a key must sign the image. */
  readonly unsignable?: true
}

/** The result of {@link admit}: the task is allowed, or it is denied with reasons. */
export type Verdict =
  | {
      readonly allowed: true
      /** The name under which the work was signed. */
      readonly name: string
      /** The verified digest of an image, or `null`. Run the image by this digest, because a tag can change. */
      readonly sha256: string | null
      /** The roles and keys that have signed the work. */
      readonly signers: readonly string[]
      /** Present if the work has sealed secrets, and all its signers let managers read its output. */
      readonly openOutput?: true
    }
  | { readonly allowed: false; readonly reasons: readonly Denial[] }

const deny = (code: DenialCode, subject: string | null = null): Verdict => ({
  allowed: false,
  reasons: [{ code, subject }],
})

function workKeyOf({ image, handler, command }: Task): string {
  const kind = image === null ? (handler === undefined ? 'program' : 'function') : 'image'
  return workKey({ kind, command, ...(handler === undefined ? {} : { handler }) })
}

/** The names under which a task could have been signed, each looked up on demand, and the digest that it insists on. */
function candidatesOf(
  task: Task,
  repository: Repository,
  now: number,
): { readonly candidates: readonly (() => Candidate)[]; readonly sha256: string | null } {
  if (task.image === null) {
    const names = [...(signedWorkOf(repository).byWork.get(workKeyOf(task)) ?? [])]
    const candidates = names.map((name) => (): Candidate => {
      const rule = ruleFor(repository, name)
      return { name, found: findTarget(repository, name, now), rules: rule === undefined ? [] : [rule] }
    })
    return { candidates, sha256: null }
  }
  const image = parseImage(task.image)
  if (image === null) return { candidates: [], sha256: null }
  const candidates = tagsOf(repository, image).map(
    (tag) => () => imageCandidate(repository, { ...image, tag }, task.signatures?.tag, now),
  )
  const named = namedImages(repository, image).map((work) => () => namedImageCandidate(repository, work, now))
  return { candidates: [...named, ...candidates], sha256: image.sha256 }
}

function* wrongFiles(files: Readonly<Record<string, string>>, { files: signed }: Statement): Generator<Denial> {
  for (const [path, sha256] of Object.entries(signed)) {
    const own = Object.hasOwn(files, path) ? files[path] : undefined
    if (own === undefined) yield { code: 'FILE_UNKNOWN', subject: path }
    else if (own !== sha256) yield { code: 'FILE_DIFFERS', subject: path }
  }
}

/**
 * The roles among a rule's signers that vouch for the same content, the one that decides first and those that agree
 * with it.
 */
function agreeing(found: readonly SignedTarget[], { signers }: Rule, top: string): readonly SignedTarget[] {
  // Further down the delegation tree, another signer could have created a role with the same name.
  const entitled = found.filter(
    ({ role, delegator }) => signers.includes(role) && (delegator === null || delegator === top),
  )
  return entitled.filter(({ sha256, length }) => sha256 === entitled[0]?.sha256 && length === entitled[0].length)
}

/** What one name is judged by. */
interface Case {
  readonly repository: Repository
  readonly task: Task
  /** The digest that the task insists on. */
  readonly sha256: string | null
  readonly node: TaskNode
  readonly now: number
}

/** Allows a task if every rule of the candidate allows it, with the same digest. */
function judge(candidate: Candidate, given: Case): Verdict {
  const { name, found, rules, image } = candidate
  // Keys sign only a digest. So a role of the name's own rule must have signed that this name means this image.
  const isNamedBy = (rule: Rule): boolean =>
    agreeing(found, rule, given.repository.targets.name).some((target) => statementOf(target) !== null)
  if (image !== undefined && !rules.slice(0, 1).every(isNamedBy)) return deny('NOT_SIGNED', name)
  const verdicts = candidate.rules.map((rule) => judgeByRule(candidate, rule, given))
  const first = verdicts.find(({ allowed }) => !allowed) ?? verdicts[0] ?? deny('NO_RULE', candidate.name)
  const differs = first.allowed && verdicts.some((each) => each.allowed && each.sha256 !== first.sha256)
  return differs ? deny('SIGNERS_MISSING', candidate.name) : first
}

/** Whether a statement is about the candidate's image. The name of a target may look like another image. */
const isAboutImage = ({ image }: Statement, candidate: Candidate, task: Task): boolean =>
  candidate.image === undefined
    ? image === undefined || parseImage(image)?.name === parseImage(task.image ?? '')?.name
    : image === candidate.image

function judgeByRule(candidate: Candidate, rule: Rule, { task, node, now, repository, sha256 }: Case): Verdict {
  const { name, found } = candidate
  const pems = task.image === null ? [] : rule.signers.filter(isPem)
  if (pems.length > 0 && task.signatures === undefined) return deny('SIGNATURES_UNKNOWN', name)
  const signed = agreeing(found, rule, repository.targets.name)
  const digest = signed[0]?.sha256 ?? task.signatures?.sha256
  const keys =
    task.signatures?.sha256 === digest ? pems.filter((pem) => task.signatures?.keys.includes(pem) === true) : []
  const needed = rule.atLeast ?? rule.signers.length
  const roles = rule.signers.filter((signer) => !isPem(signer))
  // A signature over an image alone is one over the command that lies in it, and over no other.
  const isOwn = task.image !== null && task.handler === undefined && task.command.length === 0
  const usableKeys = isOwn ? pems.filter((pem) => task.signatures?.keys.includes(pem) === true) : []
  const canSign = roles.length > 0 && roles.length + usableKeys.length >= needed
  const reason = (code: DenialCode, subject: string | null, isSignable = true): Denial => ({
    code,
    subject,
    ...(canSign && isSignable ? {} : { unsignable: true }),
  })
  const lack = (code: DenialCode, present: readonly string[]): Verdict => {
    const missing = rule.signers.filter((signer) => !present.includes(signer))
    return { allowed: false, reasons: [{ ...reason(code, name), missing }] }
  }
  const signers = [...signed.map(({ role }) => role), ...keys]
  if (found.length === 0 && keys.length === 0) return lack('NOT_SIGNED', [])
  if (signers.length < needed) return lack('SIGNERS_MISSING', signers)
  if (sha256 !== null && digest !== sha256) return lack('NOT_SIGNED', [])

  const said = signed.map(statementOf)
  if (said.includes('malformed')) return deny('METADATA_MALFORMED', name)
  const statements = said.filter((each) => each !== null && each !== 'malformed')
  const isSaid = statements.every((each) => workKey(each) === workKeyOf(task) && isAboutImage(each, candidate, task))
  const vouching = [
    ...signed.filter((target) => isOwn || statementOf(target) !== null).map(({ role }) => role),
    ...(isOwn ? keys : []),
  ]
  if (!isSaid || vouching.length === 0) return lack('NOT_SIGNED', keys)
  if (vouching.length < needed) return lack('SIGNERS_MISSING', [...vouching, ...keys])

  const reasons: Denial[] = []
  const { zones, may } = rule
  const ownZone = node.zone ?? node.certifiedZone ?? null
  const isForOtherZone = ({ zone, exact }: Statement): boolean =>
    zone !== undefined && zone !== (exact?.sealed === undefined ? ownZone : node.zone)
  const maxAgeMs = task.isRunning === true ? undefined : rule.maxAgeMs
  // Who signed an image alone says neither when, nor what it may have.
  const isComplete = statements.length === vouching.length
  const signedAt = isComplete ? Math.min(...statements.map((each) => each.signed)) : 0
  if (maxAgeMs !== undefined && !(now - signedAt <= maxAgeMs))
    reasons.push(reason('SIGNED_TOO_LONG_AGO', name, !vouching.some(isPem)))
  if (maxAgeMs !== undefined && signedAt > now + CLOCK_TOLERANCE_MS)
    reasons.push({ code: 'SIGNED_IN_FUTURE', subject: name })
  if (zones !== undefined && (node.zone === null || !zones.includes(node.zone)))
    reasons.push(reason('OTHER_ZONE', node.zone, false))
  else if (statements.some(isForOtherZone)) reasons.push(reason('OTHER_ZONE', ownZone, false))
  // A key cannot sign rights, so the roles decide about them. A key does not stand in for a role that could have
  // signed.
  const rolesDecide =
    statements.length === signed.length && statements.length >= Math.max(1, Math.min(needed, roles.length))
  const { different, excess, overLimit } = compareTask(task, statements, isComplete || rolesDecide ? may : (may ?? {}))
  const forbidden = new Set(may === undefined ? [] : overLimit)
  for (const subject of different) reasons.push(reason('FIELD_DIFFERS', subject))
  for (const subject of excess) reasons.push(reason('NOT_PERMITTED', subject, !forbidden.has(subject)))
  for (const statement of statements) reasons.push(...wrongFiles(task.files ?? {}, statement))
  if (reasons.length === 0 && ownZone !== null)
    for (const sealed of listPlainUnderSealedNames(repository, task, { name, statements }, ownZone))
      reasons.push(reason('FIELD_DIFFERS', `sealed: ${sealed} must not get a plain value in this zone`))
  if (reasons.length > 0) return { allowed: false, reasons }
  return {
    allowed: true,
    name,
    signers: vouching,
    sha256: task.image === null ? null : (digest ?? null),
    ...(statements.length > 0 && statements.every(({ openOutput }) => openOutput) ? { openOutput: true } : {}),
  }
}

/**
 * Decides whether a node may run a task. The task must be signed by the signers that the policy requires, and may
 * request only what they have permitted. Test the result's `allowed`, because the result itself is always truthy.
 *
 * A first call can ask for more information:
 *
 * - `FILE_UNKNOWN`: the work was signed together with this file. Add the file's SHA-256 to `task.files`, and call
 *   again.
 * - `SIGNATURES_UNKNOWN`: the policy names keys that sign images. Set `task.signatures` to the result of
 *   `imageSignatures` from `leastwise/trust/node/images`, and call again.
 *
 * @param repository - The signed metadata that the node has verified last. With `null`, every task is denied.
 */
export function admit(repository: Repository | null, task: Task, node: TaskNode, now: number): Verdict {
  if (repository === null) return deny('NOT_VERIFIED')
  const at = task.isRunning === true ? repository.checked : now
  const { candidates, sha256 } = candidatesOf(task, repository, at)
  const reasons: Denial[] = []
  for (const candidate of candidates) {
    const verdict = coded(() => judge(candidate(), { repository, task, sha256, node, now: at }))
    if (verdict.allowed) return verdict
    reasons.push(...verdict.reasons)
  }
  if (reasons.length > 0) return { allowed: false, reasons }
  // An invalid reference is not repeated, since it may be a URL with a password.
  return deny('NOT_SIGNED', parseImage(task.image ?? '') === null ? null : task.image)
}

/**
 * Returns the signed fields, such as templates, of each signature that has the task's kind, handler and command. They
 * are not checked against the policy. An application that receives only parsed templates can find their original texts
 * here, and pass those to {@link admit}.
 */
export const signedFieldsFor = (repository: Repository, task: Task): readonly ExactFields[] =>
  copyData([...(signedWorkOf(repository).fieldsByWork.get(workKeyOf(task)) ?? [])])

function coded(work: () => Verdict): Verdict {
  try {
    return work()
  } catch (error) {
    if (error instanceof TrustError) return deny(error.code)
    throw error
  }
}
