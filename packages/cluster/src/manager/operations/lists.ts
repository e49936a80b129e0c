import type { ListPage } from '../../contract/answers.ts'
import { text, texts } from '../../contract/fields.ts'
import type { OperatorRequest } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'

/** So much text is in a page, and one item more. */
const PAGE_CHARS = 4 * 1024 * 1024
/** Of the latest instant that JavaScript knows. */
const INSTANT_DIGITS = 16

/** A filter that knows all its values. */
interface Choice<Item> {
  readonly values: readonly string[]
  readonly of: (item: Item) => string
}

/** A list that operators ask for. */
export interface Listing<Item, Answer> {
  readonly items: Iterable<Item>
  /** By what the list is sorted; no two items have the same. */
  readonly keyOf: (item: Item) => string
  readonly answerOf: (item: Item) => Answer
  /** By the name of a filter, whether an item is meant by its value. */
  readonly filters: Readonly<Record<string, Choice<Item> | ((item: Item, value: string) => boolean)>>
}

/** A key for what is listed by its age, and by its id when two are of one instant. */
export const placeInTime = (at: number, id: string): string => `${String(at).padStart(INSTANT_DIGITS, '0')} ${id}`

/** As Docker's filters: several values of one name mean any of them, several names all of them. */
function chooser<Item>(filters: Listing<Item, unknown>['filters'], given: readonly string[]): (item: Item) => boolean {
  const wanted = new Map<string, string[]>()
  for (const filter of given) {
    const [name = ''] = filter.split('=', 1)
    if (name === filter || !Object.hasOwn(filters, name))
      throw new ClusterError(
        'USAGE',
        `write a filter as NAME=VALUE, with one of these names: ${Object.keys(filters).join(', ')}`,
      )
    const [value, by] = [filter.slice(name.length + 1), filters[name]]
    if (typeof by === 'object' && !by.values.includes(value))
      throw new ClusterError('USAGE', `the filter ${name} takes one of these values: ${by.values.join(', ')}`)
    wanted.set(name, [...(wanted.get(name) ?? []), value])
  }
  const isMeant = (item: Item, name: string, value: string): boolean => {
    const by = filters[name]
    return typeof by === 'object' ? by.of(item) === value : by?.(item, value) === true
  }
  const names = [...wanted]
  return (item) => names.every(([name, values]) => values.some((value) => isMeant(item, name, value)))
}

/**
 * The whole list for who does not ask for pages, as operators of release 0.1; otherwise what comes after the key in `after`, which is empty at first. Only what is left is
 * sorted: to find one thing takes a look at the others and no more.
 */
export function answerList<Item, Answer>(
  request: OperatorRequest,
  { items, keyOf, answerOf, filters }: Listing<Item, Answer>,
): readonly Answer[] | ListPage<Answer> {
  const body = request.bytes.length === 0 ? {} : request.body()
  const isChosen = chooser(filters, 'filters' in body ? texts(body, 'filters') : [])
  const after = 'after' in body && body['after'] !== '' ? text(body, 'after') : ''
  const left: { readonly key: string; readonly item: Item }[] = []
  for (const item of items) {
    if (!isChosen(item)) continue
    const key = keyOf(item)
    if (key > after) left.push({ key, item })
  }
  left.sort((a, b) => (a.key < b.key ? -1 : 1))
  if (!('after' in body)) return left.map(({ item }) => answerOf(item))
  const answers: Answer[] = []
  let chars = 0
  for (const { key, item } of left) {
    const answer = answerOf(item)
    answers.push(answer)
    chars += JSON.stringify(answer).length
    if (chars >= PAGE_CHARS) return { items: answers, next: key }
  }
  return { items: answers, next: null }
}
