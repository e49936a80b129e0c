import { findTarget, type Repository, type Role, type SignedTarget } from '../verify/repository.ts'
import { canonicalTargetName, type ImageReference, parseImage, taggedName } from './image-reference.ts'
import { isPem, type Rule } from './policy.ts'
import { imageRules, namedImageRules } from './rules.ts'
import { type NamedImage, signedWorkOf } from './signed-work.ts'

/** A name of signed work that may match a task, with its signatures and the policy's rules for it. */
export interface Candidate {
  readonly name: string
  /** The targets that roles have signed under this name, in the order of their priority. */
  readonly found: readonly SignedTarget[]
  /** The rules of the policy that apply. The task must satisfy all of them. */
  readonly rules: readonly Rule[]
  /** The image that the signers must have named. Absent if the candidate's name is the image, or it is no image. */
  readonly image?: string
}

/**
 * Returns the candidate for an image that is signed under a name of the operators' choice.
 *
 * @throws {@link TrustError} The codes of {@link findTarget}.
 */
export const namedImageCandidate = (repository: Repository, work: NamedImage, now: number): Candidate => ({
  name: work.name,
  found: findTarget(repository, work.name, now),
  rules: namedImageRules(repository, work),
  image: taggedName(work.image),
})

const indexes = new WeakMap<Role, ReadonlyMap<string, ReadonlySet<string>>>()

/** Returns the names of the signed targets by their canonical `NAME:TAG`. */
function spellingIndex(repository: Repository): ReadonlyMap<string, ReadonlySet<string>> {
  const known = indexes.get(repository.targets)
  if (known !== undefined) return known
  const index = new Map<string, Set<string>>()
  for (const names of signedWorkOf(repository).byDigest.values()) {
    for (const name of names) {
      const canonical = canonicalTargetName(name)
      if (canonical !== null) index.set(canonical, (index.get(canonical) ?? new Set<string>()).add(name))
    }
  }
  indexes.set(repository.targets, index)
  return index
}

/** Whether a Notary collection covers a canonical image name. The collection's name may end in the wildcard `*`. */
export const isOfCollection = (collection: string | undefined, name: string): boolean =>
  collection?.endsWith('*') === true
    ? name.startsWith(collection.slice(0, -1))
    : parseImage(collection ?? '')?.name === name

/** Returns the tags that an image reference could mean. `null` stands for the bare digest, which only keys can sign. */
export function tagsOf(repository: Repository, { name, tag, sha256 }: ImageReference): readonly (string | null)[] {
  if (tag !== null) return [tag]
  const isBare = isOfCollection(repository.collection, name)
  const tags = [...(signedWorkOf(repository).byDigest.get(sha256 ?? '') ?? [])].flatMap((target) => {
    const signed = parseImage(canonicalTargetName(target) ?? (isBare ? `${name}:${target}` : ''))
    return signed?.name === name ? [signed.tag] : []
  })
  return [...new Set(tags), ...(namesKeys(imageRules(repository, { name, tag })) ? [null] : [])]
}

const namesKeys = (rules: readonly Rule[]): boolean => rules.some(({ signers }) => signers.some(isPem))

/**
 * Returns the signatures and the rules for an image, however the task, the signers and the policy spell its name.
 *
 * @param confirmedTag - The tag that resolves to the image's digest in its registry.
 * @throws {@link TrustError} The codes of {@link findTarget}.
 */
export function imageCandidate(
  repository: Repository,
  image: ImageReference,
  confirmedTag: string | undefined,
  now: number,
): Candidate {
  const canonical = taggedName(image)
  const spellings = [...(spellingIndex(repository).get(canonical) ?? [canonical])]
  // The targets of a Notary collection are bare tags.
  const bare = image.tag !== null && isOfCollection(repository.collection, image.name) ? [image.tag] : []
  const signed = [...spellings, ...bare].flatMap((name) => findTarget(repository, name, now))
  // A role counts once, also if it signed two spellings.
  const found = signed.filter(
    (one, at) => signed.findIndex(({ role, delegator }) => role === one.role && delegator === one.delegator) === at,
  )
  const rules = imageRules(repository, image)
  const isSignedTag = found.some(
    ({ role, sha256, delegator }) =>
      sha256 === image.sha256 &&
      (delegator === null || delegator === repository.targets.name) &&
      rules.some(({ signers }) => signers.includes(role)),
  )
  // Keys sign a digest without its tag. So a task could put any tag beside a digest, to choose a weaker rule.
  const isClaim = image.sha256 !== null && image.tag !== confirmedTag && !isSignedTag && namesKeys(rules)
  return {
    name: spellings[0] ?? canonical,
    found: image.tag === null ? [] : found,
    rules: isClaim ? imageRules(repository, { ...image, tag: null }) : rules,
  }
}
