import { TrustError } from '../errors.ts'
import { checkMembers, countIn, isObject, isSha256, listIn, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { type Permissions, readPermissions } from './permissions.ts'

/**
 * The operators' signed rules that say which signatures work needs before a node runs it. The first rule that matches
 * the name of the work applies. Work that matches no rule does not run.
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

/** One rule of a {@link Policy}: who must sign the work with certain names, and which limits apply to that work. */
export interface Rule {
  /**
   * Patterns for the names of the work to which the rule applies. `*` matches any characters except a slash. Without
   * this field, the rule applies to all names.
   *
   * For an image, `REGISTRY/PATH` and `REGISTRY/PATH:*` match every tag and digest, in every spelling of the name.
   * `REGISTRY/PATH:prod-*` matches only those tags. A digest without a tag must satisfy both that rule and the rule for
   * all tags.
   */
  readonly names?: readonly string[]
  /**
   * The signers who must sign the same content. A signer is the top role `targets`, or a role to which it delegates
   * directly. For images, a signer can also be a public key or certificate in PEM. Its cosign or Notation signature
   * must then be in the registry.
   */
  readonly signers: readonly string[]
  /**
   * The URL of a Docker Notary server, such as `https://notary.example`. The keys in `signers` then also count if they
   * have signed the image's tag on that server. The root key of a collection counts for the tags that Docker pulls.
   *
   * Nodes do not store the state of the collection, so the server can offer an older signed digest for a tag.
   */
  readonly notary?: string
  /** How many of `signers` must sign. Default: all of them. */
  readonly atLeast?: number
  /** The maximum age of the work's signatures, in milliseconds. By default there is no limit. */
  readonly maxAgeMs?: number
  /** The zones whose nodes may run the work. By default, every node may. */
  readonly zones?: readonly string[]
  /**
   * The upper limit of the work's permissions, such as the secrets that it can get. Without this field, the work gets
   * what its signers have permitted.
   *
   * A signature of only an image's digest carries no permissions, so they must be given here. If the rule lists both
   * keys and roles, the permissions that the roles have signed apply, once all of them or `atLeast` of them have
   * signed.
   */
  readonly may?: Permissions
}

/** The name of the target that holds the policy. Only the top role can sign it. */
export const POLICY_NAME = 'policy'

/** A policy is public, so a URL in it must not have a password or a query. */
const NOTARY_URL = /^https?:\/\/[^\s@?#/][^\s@?#]*$/

/** Whether a signer in a policy is a key or certificate in PEM, and not the name of a role. */
export const isPem = (signer: string): boolean => signer.includes('-----BEGIN ')

/** Whether a signer in PEM has no public key or certificate, or a private key after its last one. */
const isUnfitPem = (signer: string): boolean =>
  isPem(signer) && !/^[^]*-----BEGIN (PUBLIC KEY|CERTIFICATE)-----(?![^]*PRIVATE)/.test(signer)

/**
 * Reads and validates a policy from signed metadata.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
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
    if (signers.some(isUnfitPem))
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
      'a manager in the policy is not the SHA-256 of a public key; give that digest in hex',
    )
  return { rules, managers: managers.map((key) => key.toLowerCase()) }
}
