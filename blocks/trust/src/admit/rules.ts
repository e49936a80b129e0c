import { matchesGlob } from '../glob.ts'
import type { Repository } from '../verify/repository.ts'
import { canonicalHost, HUB, type ImageReference, isHost, parseImage } from './image-reference.ts'
import type { Rule } from './policy.ts'
import { type NamedImage, signedWorkOf } from './signed-work.ts'

/** Docker's own rule. It applies to a Notary collection without a policy. */
const NOTARY_RULE: Rule = { signers: ['targets/releases', 'targets'], atLeast: 1 }

/** Returns the first rule of the policy that matches the name of signed work. */
export const ruleFor = (repository: Repository, name: string): Rule | undefined =>
  signedWorkOf(repository).policy?.rules.find(
    ({ names }) => names === undefined || names.some((pattern) => matchesGlob(pattern, name)),
  )

/** Returns the canonical name, and for Docker Hub also the short forms that mean the same image. */
function spellingsOf(name: string): readonly string[] {
  if (!name.startsWith(`${HUB}/`)) return [name]
  const path = name.slice(HUB.length + 1)
  const short = path.replace(/^library\//, '')
  return [name, ...[path, short, `${HUB}/${short}`].filter((each) => parseImage(each)?.name === name)]
}

/** Splits a pattern into the pattern of the name, with a canonical registry, and the pattern of the tag. */
function splitPattern(pattern: string): readonly [name: string, tag: string | null] {
  const colon = pattern.indexOf(':', pattern.lastIndexOf('/') + 1)
  const [first = '', ...rest] = (colon < 0 ? pattern : pattern.slice(0, colon)).toLowerCase().split('/')
  const host = rest.length > 0 && isHost(first) ? (canonicalHost(first) ?? first.replace(/:443$/, '')) : first
  return [[host, ...rest].join('/'), colon < 0 ? null : pattern.slice(colon + 1)]
}

/** `decides`: the rule applies, and later rules do not. `also`: the rule applies, and the search goes on. */
type Match = 'decides' | 'also' | 'no'

/** An image that a rule is searched for. */
type RuledImage = Partial<Pick<ImageReference, 'sha256'>> & Pick<ImageReference, 'name' | 'tag'>

function matchOf(
  pattern: string,
  spellings: readonly string[],
  { tag, sha256 = null }: Omit<RuledImage, 'name'>,
): Match {
  const at = pattern.indexOf('@')
  if (at >= 0) {
    // `NAME@DIGEST` fits only an image that is named by its digest.
    const fits = tag === null && matchesGlob(pattern.slice(at + 1), `sha256:${sha256 ?? ''}`)
    return fits ? matchOf(pattern.slice(0, at), spellings, { tag }) : 'no'
  }
  const [names, tags] = splitPattern(pattern)
  if (!spellings.some((name) => matchesGlob(names, name))) {
    // `shop/*-test` also fits `shop/pay:1-test`. A tag must not be a way around the rule for `shop/pay`.
    const fitsByTag = tags === null && tag !== null && spellings.some((name) => matchesGlob(names, `${name}:${tag}`))
    return fitsByTag ? 'also' : 'no'
  }
  if (tags === null || /^\*+$/.test(tags)) return 'decides'
  if (tag === null) return 'also'
  return matchesGlob(tags, tag) ? 'decides' : 'no'
}

function searchRules(repository: Repository, image: RuledImage) {
  const all = signedWorkOf(repository).policy?.rules ?? []
  const hasPolicy = repository.targets.metadata.targets.has('policy')
  const spellings = spellingsOf(image.name)
  const rules: Rule[] = []
  for (const rule of repository.collection !== undefined && !hasPolicy ? [NOTARY_RULE] : all) {
    const matches = rule.names?.map((pattern) => matchOf(pattern, spellings, image)) ?? ['decides']
    if (matches.some((match) => match !== 'no')) rules.push(rule)
    if (matches.includes('decides')) return { rules, isDecided: true }
  }
  return { rules, isDecided: false }
}

/**
 * Returns all rules that an image must satisfy. An empty list means that the image may not run.
 *
 * A digest without a tag could have any tag. So the rules for single tags apply to it, and it also needs a rule for all
 * tags.
 */
export function imageRules(repository: Repository, image: RuledImage): readonly Rule[] {
  const { rules, isDecided } = searchRules(repository, image)
  return isDecided || image.tag !== null ? rules : []
}

/** Returns the named work that a reference could mean. A digest matches work that was signed without a tag, too. */
export const namedImages = (repository: Repository, { name, tag, sha256 }: ImageReference): readonly NamedImage[] =>
  [...(signedWorkOf(repository).byImage.get(name) ?? [])].filter(({ image }) =>
    sha256 === null ? image.tag === tag : image.sha256 === sha256 && (image.tag ?? tag) === (tag ?? image.tag),
  )

/**
 * Returns the rules for an image that is signed under a chosen name: first the rule for that name, then the rules for
 * the image. So choosing a name does not bypass the rule for an image.
 */
export function namedImageRules(repository: Repository, { name, image }: NamedImage): readonly Rule[] {
  const own = ruleFor(repository, name)
  const others = searchRules(repository, image).rules.filter((rule) => rule.names !== undefined && rule !== own)
  return own === undefined ? others : [own, ...others]
}

/** Returns every rule that `admit` may apply to a reference. A tag beside a digest is only a claim of the task. */
export const possibleImageRules = (repository: Repository, image: ImageReference): readonly Rule[] => [
  ...new Set([
    ...imageRules(repository, image),
    ...namedImages(repository, image).flatMap((work) => namedImageRules(repository, work)),
    ...(image.sha256 === null ? [] : searchRules(repository, { ...image, tag: null }).rules),
  ]),
]

/** Whether a rule names the registry of a canonical image name without wildcards. */
export const namesRegistry = ({ names = [] }: Rule, name: string): boolean =>
  names.some((pattern) => {
    const [first = '', ...rest] = splitPattern(pattern)[0].split('/')
    const host = rest.length > 0 && isHost(first) ? first : HUB
    return !/[*?]/.test(first) && name.startsWith(`${host}/`)
  })
