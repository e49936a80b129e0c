// Lets a node restart an image that it has run before, although a newer image has taken its name. A replaced signature
// stays good for that, and a revoked one does not.
//
// A role signs a list of targets, each with the name and the digest of an image. A target's `custom` holds our own
// fields: the statement of what is allowed, and the ids of the signatures that it has replaced.

import { createHash } from 'node:crypto'
import { statementOf } from '../../admit/signed-work.ts'
import { contentOf, customOf } from '../../admit/statement.ts'
import { writeJson } from '../../json/canonical-json.ts'
import { isObject } from '../../json/fields.ts'
import { jsonOf } from '../../json/json-of.ts'
import { readObject } from '../../json/read-json.ts'
import type { Target } from '../../metadata.ts'
import { type Repository, type Role, rolesBelow } from '../../verify/repository.ts'

/** One role's signature of an image, as a node has verified it. It is plain data, so that the node can store it. */
export interface KeptSignature {
  /** The name of the signed work. */
  readonly name: string
  readonly role: string
  readonly sha256: string
  readonly length: number
  /** What the role has said about the image, as JSON. */
  readonly statement: string
}

/** The member of a target's `custom` that lists the signatures which the target has replaced. */
const REPLACES_MEMBER = 'leastwise.replaces'
// Limit: times that an image can be signed anew before a copy of a service cannot restart with its own.
// Beyond it: `TASK_UNTRUSTED`.
const MAX_REPLACED_SIGNATURES = 64
const SIGNATURE_ID_CHARS = 32

function isSignedImage(target: Target | undefined): target is Target {
  const statement = target === undefined ? null : statementOf(target)
  return statement !== null && statement !== 'malformed' && statement.kind === 'image'
}

/** Identifies what a signature allows. The time of signing is left out, so that a renewed signature has the same id. */
function signatureIdOf({ sha256, length, custom }: Target): string {
  const statement = new Map([...(contentOf(custom) ?? [])].filter(([member]) => member !== 'signed'))
  const bytes = writeJson(jsonOf({ sha256, length, statement }))
  return createHash('sha256').update(bytes).digest('hex').slice(0, SIGNATURE_ID_CHARS)
}

function listReplacedIds({ custom }: Target): readonly unknown[] {
  const ids = isObject(custom) ? custom.get(REPLACES_MEMBER) : undefined
  return Array.isArray(ids) ? ids : []
}

/**
 * Returns the members for the `custom` of an image's new target. They say which signatures the target replaces without
 * revoking them.
 *
 * @param former - The target that has the name so far.
 */
export function describeReplacedSignatures(former: Target | undefined): object {
  if (!isSignedImage(former)) return {}
  const ids = new Set([signatureIdOf(former), ...listReplacedIds(former)])
  return { [REPLACES_MEMBER]: [...ids].slice(0, MAX_REPLACED_SIGNATURES) }
}

/**
 * Returns the signatures of roles by which {@link admit} has allowed an image. Store them where only the node can
 * write, for {@link withKeptSignatures}.
 */
export const keepSignatures = (
  repository: Repository,
  { name, signers }: { readonly name: string; readonly signers: readonly string[] },
): readonly KeptSignature[] =>
  [...rolesBelow(repository.targets)].flatMap(({ name: role, metadata }) => {
    const target = metadata.targets.get(name)
    if (!signers.includes(role) || !isSignedImage(target)) return []
    const statement = new TextDecoder().decode(writeJson(contentOf(target.custom)))
    return { name, role, sha256: target.sha256, length: target.length, statement }
  })

/**
 * Returns a repository in which kept signatures stand in place of the newer ones that have replaced them. With it,
 * {@link admit} says whether a node may restart an image that it ran before. The present policy still applies.
 *
 * A signature is put back only if its role has signed the same name again. After a revocation it never is, even if the
 * name is signed again later.
 *
 * @returns null if no signature is put back.
 */
export function withKeptSignatures(repository: Repository, kept: readonly KeptSignature[]): Repository | null {
  const changed = new Map<Role, Role['metadata']>()
  for (const role of rolesBelow(repository.targets)) {
    const own = kept.find((signature) => signature.role === role.name)
    const present = role.metadata.targets.get(own?.name ?? '')
    if (own === undefined || present === undefined) continue
    const custom = customOf(readObject(new TextEncoder().encode(own.statement)).members)
    const former = { sha256: own.sha256, length: own.length, custom }
    if (listReplacedIds(present).includes(signatureIdOf(former)))
      changed.set(role, { ...role.metadata, targets: new Map(role.metadata.targets).set(own.name, former) })
  }
  if (changed.size === 0) return null
  // Several delegations can lead to one role, so each role is copied only once.
  const copies = new Map<Role, Role>()
  const copy = (role: Role): Role => {
    const known = copies.get(role)
    if (known !== undefined) return known
    const delegated: Role['delegated'][number][] = []
    const made = { ...role, metadata: changed.get(role) ?? role.metadata, delegated }
    copies.set(role, made)
    // A string in place of a role is the error code with which it was refused, so there is nothing to copy.
    for (const one of role.delegated)
      delegated.push(typeof one.role === 'string' ? one : { ...one, role: copy(one.role) })
    return made
  }
  return { ...repository, targets: copy(repository.targets) }
}
