import { ClusterError, type ListInput, type ListPage } from '@leastwise/contract'

/** The size of a page in characters. A page exceeds it by at most one item. */
const PAGE_SIZE_CHARS = 4 * 1024 * 1024
/** The number of digits in the latest timestamp that JavaScript supports. */
const TIMESTAMP_DIGITS = 16

/** A filter with a fixed set of values. */
interface EnumFilter<Item> {
  readonly values: readonly string[]
  readonly of: (item: Item) => string
}

/** The definition of a list that operators can request: the items, the sort key and the filters. */
export interface ListDefinition<Item, Answer> {
  readonly items: Iterable<Item>
  /** The sort key, which is unique for each item. */
  readonly keyOf: (item: Item) => string
  /** Set this if `items` are in the order of their keys. A whole list then needs no keys. */
  readonly isSorted?: true
  readonly answerOf: (item: Item) => Answer
  /** The filters by name. Each decides whether an item matches a value. */
  readonly filters: Readonly<Record<string, EnumFilter<Item> | ((item: Item, value: string) => boolean)>>
}

/** A key that sorts items by time, and by id if their times are equal. */
export const timeSortKey = (at: number, id: string): string => `${String(at).padStart(TIMESTAMP_DIGITS, '0')} ${id}`

/** Whether labels match a filter of the form `KEY` or `KEY=VALUE`. */
export function matchesLabelFilter(labels: Readonly<Record<string, string>>, filter: string): boolean {
  const [key = ''] = filter.split('=', 1)
  return Object.hasOwn(labels, key) && (key === filter || labels[key] === filter.slice(key.length + 1))
}

/**
 * Returns a function that tests an item against the filters. As in Docker, an item must match every filter name, and
 * one of the values given for that name.
 */
function createFilterPredicate<Item>(
  filters: ListDefinition<Item, unknown>['filters'],
  given: readonly string[],
): (item: Item) => boolean {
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

const sortByKey = <Item>(items: readonly Item[], keyOf: (item: Item) => string): readonly Item[] =>
  items
    .map((item) => ({ key: keyOf(item), item }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ item }) => item)

const jsonByPage = new WeakMap<object, string>()

/**
 * Answers a request for a list. Without the cursor `after`, returns the whole list, as the methods of a manager do.
 * Otherwise returns the page that follows the sort key in `after`, which is empty for the first page.
 * Items are filtered before they are sorted, so finding one item costs a single scan.
 */
export function answerListRequest<Item, Answer>(
  { after, filters: given = [], isShown }: ListInput & { readonly isShown?: (answer: unknown) => boolean },
  { items, keyOf, isSorted, answerOf, filters }: ListDefinition<Item, Answer>,
): readonly Answer[] | ListPage<Answer> {
  const isChosen = createFilterPredicate(filters, given)
  const isFirstPage = after === undefined || after === ''
  const chosen = [...items].filter((item) => isChosen(item) && (isFirstPage || keyOf(item) > after))
  const left = isSorted === true ? chosen : sortByKey(chosen, keyOf)
  if (after === undefined) return left.map((item) => answerOf(item))
  const [answers, texts]: [Answer[], string[]] = [[], []]
  let [chars, next]: [number, string | null] = [0, null]
  for (const item of left) {
    const answer = answerOf(item)
    // The cursor is the key of an item, so a page must not end at an item that is hidden from the caller.
    if (isShown?.(answer) === false) continue
    const text = JSON.stringify(answer)
    answers.push(answer)
    texts.push(text)
    chars += text.length
    if (chars < PAGE_SIZE_CHARS) continue
    next = keyOf(item)
    break
  }
  const page = { items: answers, next }
  jsonByPage.set(page, `{"items":[${texts.join(',')}],"next":${JSON.stringify(next)}}`)
  return page
}

/** Returns the body of a response. The items of a page were serialized when the page was measured. */
export function serializeAnswer(answer: unknown): string {
  const json = jsonByPage.get(answer as object)
  return json === undefined ? JSON.stringify({ answer }) : `{"answer":${json}}`
}

/** Answers a request for a short list that has neither filters nor pages. */
export function answerUnpagedList<Answer>({ filters = [] }: ListInput, answers: readonly Answer[]): readonly Answer[] {
  if (filters.length > 0) throw new ClusterError('USAGE', 'this list has no filters; leave them out')
  return answers
}
