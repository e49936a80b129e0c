import { TrustError } from '../errors.ts'
import { checkMembers, countIn, isObject, isSha256, listIn, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { type Permissions, readPermissions } from './permissions.ts'

/**
 * Which signed work may run. The first rule whose names fit decides; what no rule fits does not run.
 *
 * @example
 * ```json
 * {
 *   "rules": [
 *     { "names": ["registry.example/shop/*"], "signers": ["build", "audit"], "zones": ["paris"] },
 *     { "names": ["nightly-*"], "signers": ["build", "audit", "ops"], "atLeast": 2, "maxAgeMs": 2592000000 },
 *     { "signers": ["targets"], "may": { "secrets": ["db-*"] } }
 *   ]
 * }
 * ```
 */
export interface Policy {
  readonly rules: readonly Rule[]
  /**
   * The managers that nodes trust, by the SHA-256 (hex) of their public keys. Without it, they trust every manager that
   * the CA has certified.
   */
  readonly managers?: readonly string[]
}

/** A rule for work of some names. */
export interface Rule {
  /**
   * Patterns of names, in which `*` stands for any characters but a slash. Without them the rule is for all names.
   *
   * For an image, `REGISTRY/PATH` and `REGISTRY/PATH:*` fit every tag and digest, in every spelling of the name.
   * `REGISTRY/PATH:prod-*` fits those tags. It also applies to a digest without a tag, besides the rule for all tags.
   */
  readonly names?: readonly string[]
  /**
   * Who has to sign the same: the top role, `targets`, and those that it delegates to itself; for images also public keys and certificates in PEM, whose
   * signature by cosign or Notation lies in the registry.
   */
  readonly signers: readonly string[]
  /**
   * The URL of a Docker Notary server, such as `https://notary.example`. The keys among `signers` then also count if
   * they have signed the image's tag there. The key of a collection's root counts for the tags that Docker pulls.
   *
   * Nodes keep no state of the collection, so its server can offer an older signed tag. Nodes before 0.3.0 refuse a
   * policy with this field.
   */
  readonly notary?: string
  /** How many of the signers are enough; all of them unless it is said. */
  readonly atLeast?: number
  /** How long ago the work may have been signed. */
  readonly maxAgeMs?: number
  /** The zones of nodes that may run it. Without them every node may. */
  readonly zones?: readonly string[]
  /**
   * What the work may have at most. Without it, what its signers say.
   *
   * A signature of an image's digest alone permits nothing, so the rule has to. If the rule names keys and roles, the
   * roles decide, once all of them or `atLeast` of them have signed.
   */
  readonly may?: Permissions
}

/** The name of the target that holds the policy. Only the top role can sign it. */
export const POLICY_NAME = 'policy'

/** A policy is public, so a URL in it must not have a password or a query. */
const NOTARY_URL = /^https?:\/\/[^\s@?#/][^\s@?#]*$/

/** Whether a signer is a key. A role has no line breaks. */
export const isPem = (signer: string): boolean => signer.includes('-----BEGIN ')

/** A policy is public, so a private key in it would be exposed. */
const isPrivate = (signer: string): boolean =>
  isPem(signer) && !/^[^]*-----BEGIN (PUBLIC KEY|CERTIFICATE)-----(?![^]*PRIVATE)/.test(signer)

/** @throws {@link TrustError} `METADATA_MALFORMED` */
export function readPolicy(content: JsonObject): Policy {
  checkMembers(content.keys(), ['managers', 'rules'], 'the policy')
  const rules = listIn(content, 'rules').map((rule): Rule => {
    if (!isObject(rule)) throw new TrustError('METADATA_MALFORMED', 'a rule of the policy is no object')
    checkMembers(
      rule.keys(),
      ['atLeast', 'maxAgeMs', 'may', 'names', 'notary', 'signers', 'zones'],
      'a rule of the policy',
    )
    const has = (name: string): boolean => rule.get(name) !== undefined
    const signers = namesIn(rule, 'signers')
    const atLeast = has('atLeast') ? countIn(rule, 'atLeast', 1) : signers.length
    if (signers.length === 0 || atLeast > signers.length)
      throw new TrustError(
        'METADATA_MALFORMED',
        'a rule of the policy has no signers, or fewer than "atLeast" says; correct it',
      )
    // It would leave its names to the rules behind it.
    if (has('names') && namesIn(rule, 'names').length === 0)
      throw new TrustError('METADATA_MALFORMED', 'a rule of the policy has no names; leave "names" out for all names')
    if (signers.some(isPrivate))
      throw new TrustError('METADATA_MALFORMED', 'a signer in the policy is PEM, but no public key and no certificate')
    if (has('notary') && !(NOTARY_URL.test(textIn(rule, 'notary')) && signers.some(isPem)))
      throw new TrustError(
        'METADATA_MALFORMED',
        'a rule with "notary" needs a URL without credentials there, and a key among its signers; correct it',
      )
    return {
      signers,
      atLeast,
      ...(has('names') ? { names: namesIn(rule, 'names') } : {}),
      ...(has('notary') ? { notary: textIn(rule, 'notary') } : {}),
      ...(has('maxAgeMs') ? { maxAgeMs: countIn(rule, 'maxAgeMs', 1) } : {}),
      ...(has('zones') ? { zones: namesIn(rule, 'zones') } : {}),
      ...(has('may') ? { may: readPermissions(objectIn(rule, 'may')) } : {}),
    }
  })
  if (content.get('managers') === undefined) return { rules }
  const managers = namesIn(content, 'managers')
  if (!managers.every(isSha256))
    throw new TrustError(
      'METADATA_MALFORMED',
      'a manager in the policy is not the SHA-256 of a public key; give what node pin prints',
    )
  return { rules, managers: managers.map((key) => key.toLowerCase()) }
}
