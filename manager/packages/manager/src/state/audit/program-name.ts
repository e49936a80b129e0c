import { createHash } from 'node:crypto'
import { looksLikeSetting } from '@leastwise/contract'
import {
  type CataloguedSecret,
  partsOf,
  type SecretCatalogueState,
} from '@leastwise/secrets/catalogue/catalogue-state.ts'
import type { ClusterState } from '../cluster-state.ts'
import { reachesZone } from '../rights/zone-contents.ts'
import { touchedSecrets } from '../secrets/touched-secrets.ts'

/** A character of a file's name. Any other one may begin an argument, the value of a variable, or a login in a URL. */
const CHAR = String.raw`[\p{L}\p{M}\p{N}_.+@~-]`
/** A later directory has more kinds of characters. It may have spaces, unless an option, a path or a login follows. */
const DIRECTORY = String.raw`(?:${CHAR}|[():=,])+|(?:${CHAR}|[()]|(?<=\d):(?=\d)| (?:- )?(?=[\p{L}\p{N}(]))+`
const PATH_PATTERN = new RegExp(`^(?!-)(?:${CHAR}*/+(?:(?:${DIRECTORY})/+)*)?${CHAR}*`, 'u')
const CREDENTIAL_PATTERN = /SWM(?:TKN|KEY)-/
/** Matches `node`, `MyApp`, `PATH` and `sha256sum`, but few random texts. */
const NAME_PART_PATTERN = /^(?:[A-Z]?[a-z]*(?:\d+[a-z]*)?|[A-Z]+\d*|(?:[A-Z]?[a-z]+)?(?:[A-Z][a-z]{2,})+\d*)$/
/** A shorter value occurs inside a path by chance. */
const MIN_INNER_VALUE_BYTES = 8
const MAX_REMEMBERED_SEARCHES = 1000

const isVisible = (byte: number): boolean => byte > 0x20

/** Returns the place of a value in the word, without the white space around that value. */
function findValueIn(word: Buffer, bytes: Uint8Array): { readonly at: number; readonly length: number } | null {
  const start = bytes.findIndex(isVisible)
  const end = bytes.findLastIndex(isVisible) + 1
  // Each new program is compared with all values, and this check spares most of them the search.
  if (start === -1 || end - start > word.length) return null
  const at = word.indexOf(bytes.subarray(start, end))
  return at === -1 ? null : { at, length: end - start }
}

/** Whether the word has a value of the secret that would cover the whole name, or a longer one that is no setting. */
function hasValueOf(secret: CataloguedSecret, word: Buffer, name: Buffer): boolean {
  const keptValues = secret.values.versions.flatMap(({ value }) => value ?? [])
  return keptValues.some((value) => {
    const found = value.expose((bytes) => findValueIn(word, bytes))
    if (found === null) return false
    const nameAt = word.indexOf(name)
    if (found.at <= nameAt && found.at + found.length >= nameAt + name.length) return true
    return found.length >= MIN_INNER_VALUE_BYTES && !looksLikeSetting(value, secret.name)
  })
}

interface Search {
  readonly secrets: WeakRef<SecretCatalogueState>
  readonly ids: readonly string[]
}

/** The last search for each word, by the word's hash. A strong reference would keep the values of removed secrets. */
const searches = new Map<string, Search>()

/** Returns the secrets that the last search has found or that have changed since. Without that search, it returns all. */
function listCandidates(secrets: SecretCatalogueState, last: Search | undefined): readonly CataloguedSecret[] {
  const secretsById = partsOf(secrets).secrets
  const searchedSecrets = last?.secrets.deref()
  if (last === undefined || searchedSecrets === undefined)
    return Array.from(secretsById.entries(), ([, secret]) => secret)
  const ids = new Set([...last.ids, ...touchedSecrets(searchedSecrets, secrets)])
  return [...ids].flatMap((id) => secretsById.get(id) ?? [])
}

/** Returns the ids of the secrets whose value is in the word. A repeated search reads only the changed secrets. */
function findSecretsIn(secrets: SecretCatalogueState, word: Buffer, name: Buffer): readonly string[] {
  const key = createHash('sha256').update(word).digest('base64')
  const candidates = listCandidates(secrets, searches.get(key))
  const ids = candidates.filter((secret) => hasValueOf(secret, word, name)).map(({ id }) => id)
  if (searches.size >= MAX_REMEMBERED_SEARCHES) searches.clear()
  searches.set(key, { secrets: new WeakRef(secrets), ids })
  return ids
}

const looksRandom = (name: string): boolean =>
  !/^(?:\.{0,2}|~)\//.test(name) && !name.split(/[^A-Za-z\d]/).every((part) => NAME_PART_PATTERN.test(part))

interface Work {
  readonly command?: readonly string[]
  readonly image?: string
  readonly hasSecretProgram?: true | undefined
}

/** The command of an image may be only arguments, so it has no program. */
const programOf = ({ command: [first] = [], image }: Work): string | undefined =>
  image === undefined ? first : undefined

const fileNameOf = (program: string): string => PATH_PATTERN.exec(program.trim())?.[0] ?? ''

const findSecretsInProgram = (program: string, { secrets }: ClusterState): readonly string[] =>
  findSecretsIn(secrets, Buffer.from(program), Buffer.from(fileNameOf(program)))

/**
 * Whether the program has a value that is stored now, a join token or an unlock key.
 *
 * @param isChosen - Whether the values of a secret count. By default, all do.
 */
export function hasStoredValue(work: Work, state: ClusterState, isChosen = (_secretId: string) => true): boolean {
  const program = programOf(work)
  if (program === undefined) return false
  return CREDENTIAL_PATTERN.test(program) || findSecretsInProgram(program, state).some(isChosen)
}

/**
 * Returns the program of a command for an audit record. The deciding manager writes the result into the log. So other
 * managers, and later changes of secrets, do not affect it.
 *
 * @param zone - The zone to which the caller is limited. A mask for the value of another zone would confirm the caller's
 * guess. So only the values of this zone are searched, and each name that looks random is masked.
 */
export function programNameOf(work: Work, state: ClusterState, zone: string | undefined): string | undefined {
  const program = programOf(work)
  if (program === undefined) return undefined
  const name = fileNameOf(program)
  const ids = findSecretsInProgram(program, state)
  const isSecret =
    zone === undefined ? ids.length > 0 : looksRandom(name) || ids.some((id) => reachesZone({ state, zone }, id))
  if (isSecret || work.hasSecretProgram === true || CREDENTIAL_PATTERN.test(program)) return '***'
  return name === program.trim() ? name : `${name}...`
}
