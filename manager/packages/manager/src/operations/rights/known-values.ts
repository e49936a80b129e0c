import { randomInt } from 'node:crypto'
import { looksLikeSetting } from '@leastwise/contract'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import { inspectSecret, secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { validValuesOf } from '../../state/secrets/secret-queries.ts'
import { touchedSecrets } from '../../state/secrets/touched-secrets.ts'

// A shorter value, such as a port or a user name, occurs in texts by chance.
// Limit: a value that is masked for an operator with fewer rights. Allowed: at least `MIN_MASKED_CHARS` characters.
// Beyond it: it is shown.
export const MIN_MASKED_CHARS = 8
/** A longer form is recognized by its start, its length, and this many characters that are spread over it. */
const SAMPLED_CHARS = 64
/** A text that needs more comparisons is masked whole. Values with the same start could otherwise stall the manager. */
const MAX_COMPARISONS_PER_TEXT = 100_000
export const MASK = '***'
const SEED = randomInt(2 ** 31)

/** Replaces the values of the chosen secrets in a text. */
export type MaskText = (text: string, isChosen: (secretId: string) => boolean) => string

/** What the index knows of one form of a value. It has no copy of the value. */
interface Form {
  readonly secretId: string
  readonly start: number
  readonly length: number
  readonly sample: number
}

function hashSpan(text: string, from: number, length: number): number {
  const count = Math.min(length, SAMPLED_CHARS)
  let [high, low] = [SEED, ~SEED]
  for (let step = 0; step < count; step += 1) {
    const code = text.charCodeAt(from + Math.round((step * (length - 1)) / (count - 1)))
    high = Math.imul(high ^ code, 0x01_00_01_93)
    low = Math.imul((low ^ (low >>> 15)) + code, 0x2c_1b_3c_6d)
  }
  return (high >>> 0) * 2 ** 21 + (low >>> 11)
}

/** This hash is computed for each position of a text, so it is a small integer. */
function hashStart(text: string, from: number): number {
  let hash = SEED
  for (let at = from; at < from + MIN_MASKED_CHARS; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01_00_01_93)
  return hash >> 2
}

const escapeCodeUnit = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`

/** Lists the escaped forms of a text. Common encoders differ in the characters that they escape. */
function listEscapedSpellings(text: string): readonly string[] {
  if (/^[\w.-]*$/.test(text)) return []
  const [json, url] = [JSON.stringify(text).slice(1, -1), encodeURIComponent(text)]
  const strictUrl = url.replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
  const asciiJson = json.replace(/[\u007f-\uffff]/g, escapeCodeUnit)
  return [
    ...[json, asciiJson, asciiJson.replaceAll('/', '\\/'), json.replace(/[<>&]/g, escapeCodeUnit)],
    ...[url, strictUrl, strictUrl.replaceAll('%2F', '/'), strictUrl.replaceAll('%20', '+')],
    new URLSearchParams({ '': text }).toString().slice(1),
    ...['\n', '\r\n'].map((lineEnd) => text.replace(/\r?\n/g, lineEnd)).filter((one) => one.length >= MIN_MASKED_CHARS),
  ]
}

/** Lists how a value appears in a text. Inside a longer Base64 text, the value can begin at three offsets. */
function listSpellings(value: Uint8Array): ReadonlySet<string> {
  const whole = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  const text = whole.toString().trim()
  if (text.length < MIN_MASKED_CHARS) return new Set()
  const trimmed = Buffer.from(text)
  const bytes = whole.includes(trimmed) ? trimmed : whole
  const base64 = [0, 1, 2].map((offset) => {
    const shifted = Buffer.concat([Buffer.alloc(offset), bytes])
    const inner = shifted.toString('base64').slice(Math.ceil((offset * 4) / 3), Math.floor((shifted.length * 4) / 3))
    shifted.fill(0)
    return inner
  })
  const hex = bytes.toString('hex')
  const spellings = new Set([
    ...[text, ...listEscapedSpellings(text), hex, hex.toUpperCase()],
    ...[...base64, ...base64.map((one) => one.replaceAll('+', '-').replaceAll('/', '_'))],
    base64[0]?.replace(/.{76}(?=.)/g, '$&\n') ?? text,
  ])
  trimmed.fill(0)
  return spellings
}

/** Creates an index of all stored values but settings. An update takes time only for the secrets that have changed. */
export function createValueIndex(): (secrets: SecretCatalogueState) => MaskText {
  const bySecret = new Map<string, { readonly versions: string; readonly forms: readonly Form[] }>()
  const byStart = new Map<number, Map<number, Set<Form>>>()
  // A strong reference would keep the values of removed secrets.
  let indexed = new WeakRef(secretCatalogue.initial)

  const drop = (form: Form): void => {
    const byLength = byStart.get(form.start)
    byLength?.get(form.length)?.delete(form)
    if (byLength?.get(form.length)?.size === 0) byLength.delete(form.length)
    if (byLength?.size === 0) byStart.delete(form.start)
  }
  const add = (form: Form): void => {
    const byLength = byStart.get(form.start) ?? new Map<number, Set<Form>>()
    byStart.set(form.start, byLength.set(form.length, (byLength.get(form.length) ?? new Set()).add(form)))
  }
  const update = (secrets: SecretCatalogueState, secretId: string): void => {
    const kept = secretVersions(secrets, secretId).flatMap((one) => (one.state === 'retired' ? [] : one.valueVersion))
    const [before, versions] = [bySecret.get(secretId), kept.join()]
    if (before?.versions === versions) return
    before?.forms.forEach(drop)
    const name = inspectSecret(secrets, secretId)?.name
    const forms = kept
      .flatMap((version) => validValuesOf(secrets, secretId, version))
      .flatMap(({ value }) => (looksLikeSetting(value, name) ? [] : [...value.expose(listSpellings)]))
      .map((text) => ({
        secretId,
        start: hashStart(text, 0),
        length: text.length,
        sample: hashSpan(text, 0, text.length),
      }))
    forms.forEach(add)
    if (kept.length === 0) bySecret.delete(secretId)
    else bySecret.set(secretId, { versions, forms })
  }

  const mask: MaskText = (text, isChosen) => {
    let [shown, shownUntil, comparisons] = ['', 0, 0]
    for (let at = 0; at + MIN_MASKED_CHARS <= text.length; at += 1) {
      const byLength = byStart.get(hashStart(text, at))
      if (byLength === undefined) continue
      for (const [length, forms] of byLength) {
        comparisons += 1 + forms.size / SAMPLED_CHARS
        if (comparisons > MAX_COMPARISONS_PER_TEXT) return MASK
        if (at + length > text.length || at + length <= shownUntil) continue
        const sample = hashSpan(text, at, length)
        if (![...forms].some((form) => form.sample === sample && isChosen(form.secretId))) continue
        if (at >= shownUntil) shown += text.slice(shownUntil, at) + MASK
        shownUntil = at + length
      }
    }
    return shown + text.slice(shownUntil)
  }
  return (secrets) => {
    const before = indexed.deref()
    if (before === secrets) return mask
    const changed = touchedSecrets(before ?? secretCatalogue.initial, secrets)
    for (const id of before === undefined ? [...bySecret.keys(), ...changed] : changed) update(secrets, id)
    indexed = new WeakRef(secrets)
    return mask
  }
}
