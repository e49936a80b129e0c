// A text that can reach a caller with `ownZoneOnly` keeps its items apart from its words. So the manager can hide the
// items of other zones without reading the text.

/** A part of a text that is about items. The kind `cluster` is for a fact about all zones. */
export interface Mention {
  readonly kind: 'cluster' | 'node' | 'secret' | 'service' | 'task'
  /** The ids or the names of the items. One hidden item hides the text. */
  readonly ids: readonly string[]
  readonly text: string
  /** The text for a caller who may not see the item. */
  readonly instead: string
}

export interface Wording {
  readonly parts: readonly (Mention | string)[]
}

/** Joins words and wordings. It takes no string, so each writer has to choose between `mention` and `verbatim`. */
export const say = (words: TemplateStringsArray, ...values: readonly (Wording | number)[]): Wording => ({
  parts: words.flatMap((word, at) => {
    const value = values[at]
    return [word, ...(typeof value === 'number' ? [String(value)] : (value?.parts ?? []))]
  }),
})

/** For a text from the request, from a constant, or from the very item that the answer is about. */
export const verbatim = (text: string): Wording => ({ parts: [text] })

export const mention = (
  kind: Mention['kind'],
  id: string | readonly string[],
  { text = String(id), instead = '(outside this zone)' }: Partial<Pick<Mention, 'instead' | 'text'>> = {},
): Wording => ({ parts: [{ kind, ids: [id].flat(), text, instead }] })

export const aboutAllZones = (text: string, instead: string): Wording => mention('cluster', '', { text, instead })

export const formatWording = ({ parts }: Wording, hides?: (item: Mention) => boolean): string =>
  parts.map((part) => (typeof part === 'string' ? part : hides?.(part) === true ? part.instead : part.text)).join('')

/** The wordings are no properties, because programs compare and print answers and errors. A copy has no wording. */
const wordings = new WeakMap<object, Wording>()

export const findWording = (holder: object): Wording | undefined => wordings.get(holder)

/** Notes the wording of the one sentence that an answer or an error has. Returns that object. */
export function withWording<Holder extends object>(holder: Holder, wording: Wording | undefined): Holder {
  if (wording !== undefined) wordings.set(holder, wording)
  return holder
}

/** Adds the field `why` to a step or a reader. */
export const withWhy = <const Item extends object>(item: Item, why: Wording): Item & { readonly why: string } =>
  withWording({ ...item, why: formatWording(why) }, why)
