import type { ViewContext } from '../view.ts'
import { formatNumber } from './format.ts'
import { type Content, html, type Markup } from './markup.ts'

// Limit: rows of a page's main list. Beyond it: the others are on the next pages.
const MAIN_PAGE_SIZE = 50
// Limit: rows of a list that is not the main list of its page. Beyond it: the others are on the next pages.
const OTHER_PAGE_SIZE = 20
// Limit: search text. Allowed: `MAX_SEARCH_CHARS` characters. Beyond it: the rest is ignored.
const MAX_SEARCH_CHARS = 200
/** A shorter word would match random ids. */
const MIN_ID_PREFIX_CHARS = 4
/** The parameters that a search and a change of the page keep. */
const KEPT_PARAMETERS = ['before', 'sort', 'state', 'zone']

export interface ListDefinition<Item> {
  /** What the items are, in the plural. */
  readonly noun: string
  /** Whether the page is about this list. The parameters of each other list begin with its noun. */
  readonly isMain?: boolean
  readonly items: readonly Item[]
  /** The content of each cell, by the heading of its column. */
  readonly columns: Readonly<Record<string, (item: Item) => Content>>
  /** The texts that a search looks through. They must all be visible, or a search would reveal hidden text. */
  readonly textsOf: (item: Item) => readonly (string | null | undefined)[]
  /** The ids that a search finds by their beginning. */
  readonly idsOf?: (item: Item) => readonly string[]
  /** Gives the list a filter by state. */
  readonly stateOf?: (item: Item) => string
  /** The message for a list without items. */
  readonly empty: Content
}

/** Counts the items with each key. */
export function countBy<Item, Key>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, number> {
  const counts = new Map<Key, number>()
  for (const item of items) {
    const key = keyOf(item)
    counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return counts
}

/** Returns the items that match each word of the search. */
function findItems<Item>({ items, textsOf, idsOf }: ListDefinition<Item>, search: string): readonly Item[] {
  if (search === '') return items
  const words = [...new Set(search.toLowerCase().split(/\s+/))]
  return items.filter((item) => {
    const text = textsOf(item).join('\n').toLowerCase()
    const beginsId = (word: string): boolean =>
      word.length >= MIN_ID_PREFIX_CHARS && idsOf?.(item).some((id) => id.startsWith(word)) === true
    return words.every((word) => text.includes(word) || beginsId(word))
  })
}

function renderTable<Item>({ noun, columns }: ListDefinition<Item>, items: readonly Item[]): Markup {
  const all = Object.entries(columns)
  const row = (item: Item): Markup =>
    html`<tr>${all.map(([heading, cellOf]) => html`<td data-heading="${heading}"><div>${cellOf(item)}</div></td>`)}</tr>\n`
  const headings = all.map(([heading]) => html`<th scope="col">${heading}</th>`)
  return html`<table aria-label="${noun}"><thead><tr>${headings}</tr></thead><tbody>${items.map(row)}</tbody></table>`
}

/** Makes a table with a search form and pages. */
export function renderList<Item>({ query }: Pick<ViewContext, 'query'>, list: ListDefinition<Item>): Markup {
  const { noun, isMain = false, stateOf } = list
  if (list.items.length === 0) return html`<p class="empty">${list.empty}</p>`
  const prefix = isMain ? '' : `${noun.replaceAll(' ', '-')}-`
  const [searchName, pageName] = [`${prefix}q`, `${prefix}page`]
  const search = (query.get(searchName) ?? '').slice(0, MAX_SEARCH_CHARS).trim()
  const kept = KEPT_PARAMETERS.flatMap((name) => (query.has(name) ? [[name, query.get(name) ?? ''] as const] : []))
  const linkTo = (changes: Readonly<Record<string, string>>): string => {
    const all = Object.entries({ ...Object.fromEntries(kept), [searchName]: search, ...changes })
    return `?${new URLSearchParams(all.filter(([, value]) => value !== '')).toString()}`
  }

  const found = findItems(list, search)
  const state = stateOf === undefined ? '' : (query.get('state') ?? '')
  const chosen = state === '' ? found : found.filter((item) => stateOf?.(item) === state)
  const size = isMain ? MAIN_PAGE_SIZE : OTHER_PAGE_SIZE
  const pages = Math.max(1, Math.ceil(chosen.length / size))
  const page = Math.min(pages, Math.max(1, Number.parseInt(query.get(pageName) ?? '', 10) || 1))
  const shown = chosen.slice((page - 1) * size, page * size)

  const form = html`<form role="search" aria-label="${noun}">
${kept.map(([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`)}
<input type="search" name="${searchName}" value="${search}" maxlength="${MAX_SEARCH_CHARS}"
 aria-label="Search ${noun}" placeholder="Search ${noun}"><button>Search</button></form>`
  const filterLink = ([name, count]: readonly [string, number]): Markup =>
    html`<a href="${linkTo({ state: name })}" aria-current="${String(name === state)}">${name || 'all'} <b>${formatNumber(count)}</b></a>`
  const filters =
    stateOf !== undefined &&
    html`<nav class="filters" aria-label="States of ${noun}">${[
      filterLink(['', found.length]),
      [...countBy(found, stateOf)].sort(([a], [b]) => (a < b ? -1 : 1)).map(filterLink),
    ]}</nav>`
  const pageLink = (to: number, label: string): Content =>
    to >= 1 && to <= pages && html`<a href="${linkTo({ [pageName]: String(to) })}">${label}</a>`
  const pager = html`<nav class="pages" aria-label="Pages of ${noun}">
<span>Page ${formatNumber(page)} of ${formatNumber(pages)}, ${formatNumber(chosen.length)} ${noun}</span>
${pageLink(page - 1, 'Previous')}${pageLink(page + 1, 'Next')}</nav>`

  return html`${(isMain || search !== '' || list.items.length > size) && html`<div class="tools">${form}${filters}</div>`}
${shown.length === 0 ? html`<p class="empty">No ${noun} match.</p>` : renderTable(list, shown)}${pages > 1 && pager}`
}
