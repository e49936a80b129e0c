import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { ListPage } from '../../../packages/contract/src/answers/common.ts'
import { decodeRequest } from '../../../packages/contract/src/calls/wire-form.ts'
import { listNodes } from '../../../packages/contract/src/operations/nodes.ts'
import {
  answerListRequest,
  type ListDefinition,
  serializeAnswer,
  timeSortKey,
} from '../../../packages/manager/src/operations/lists.ts'

interface Item {
  readonly id: string
  readonly at: number
  readonly text: string
}
const MIB = 1024 * 1024

const listOf = (items: readonly Item[]): ListDefinition<Item, Item> => ({
  items,
  keyOf: ({ at, id }) => timeSortKey(at, id),
  answerOf: (item) => item,
  filters: { id: ({ id }, value) => id === value, early: ({ at }, value) => at < Number(value) },
})
const sorted = (items: readonly Item[]): readonly Item[] =>
  items.toSorted((a, b) => a.at - b.at || (a.id < b.id ? -1 : 1))
const itemOf = (id: string, at: number, size = 1): Item => ({ id, at, text: 'x'.repeat(size) })

describe('list requests of operators', () => {
  it('a long list is returned in pages of about 4 MiB, which together contain all items', () => {
    const items = Array.from({ length: 30 }, (_, at) => itemOf(`i${at}`, at % 7, MIB))
    const pages: ListPage<Item>[] = []
    for (let after: string | null = ''; after !== null; after = pages.at(-1)?.next ?? null)
      pages.push(answerListRequest({ after }, listOf(items)) as ListPage<Item>)
    expect(pages.map((page) => page.items.length)).toEqual([4, 4, 4, 4, 4, 4, 4, 2])
    expect(pages.flatMap((page) => page.items)).toEqual(sorted(items))
  })

  it('a list that is sorted already has the same pages, and each page is sent as its JSON', () => {
    const items = Array.from({ length: 6 }, (_, at) => itemOf(`"i${at}`, at % 4, MIB))
    for (const after of ['', timeSortKey(2, '')]) {
      const page = answerListRequest({ after }, { ...listOf(sorted(items)), isSorted: true })
      expect(page).toEqual(answerListRequest({ after }, listOf(items)))
      expect(serializeAnswer(page) === JSON.stringify({ answer: page })).toBe(true)
    }
  })

  it('paging neither skips nor repeats an item while other items are added and removed', async () => {
    const entry = fc.tuple(fc.nat(300), fc.nat(9)).map(([id, at]) => itemOf(`i${id}`, at, MIB))
    const items = fc.uniqueArray(entry, { maxLength: 12, selector: ({ id }) => id })
    await fc.assert(
      fc.property(items, items, (stay, change) => {
        const passing = change.filter(({ id }) => !stay.some((one) => one.id === id))
        const seen: string[] = []
        let turn = 0
        for (let after: string | null = ''; after !== null; turn += 1) {
          const now = turn % 2 === 0 ? stay : [...stay, ...passing]
          const page = answerListRequest({ after }, listOf(now)) as ListPage<Item>
          seen.push(...page.items.map(({ id }) => id))
          after = page.next
        }
        expect(new Set(seen).size).toBe(seen.length)
        expect(seen).toEqual(expect.arrayContaining(stay.map(({ id }) => id)))
      }),
      { numRuns: 15 },
    )
  })

  it('returns the whole list to a caller that gives no cursor', () => {
    const items = [itemOf('b', 2, 5 * MIB), itemOf('a', 1, 5 * MIB)]
    expect(answerListRequest({}, listOf(items))).toEqual(sorted(items))
  })

  it('combines values of the same filter with OR, and different filters with AND', () => {
    const items = [itemOf('a', 1), itemOf('b', 2), itemOf('c', 3)]
    const idsFor = (...filters: readonly string[]): readonly string[] =>
      (answerListRequest({ filters }, listOf(items)) as readonly Item[]).map(({ id }) => id)
    expect(idsFor('id=a', 'id=c')).toEqual(['a', 'c'])
    expect(idsFor('id=a', 'id=c', 'early=3')).toEqual(['a'])
    expect(idsFor('id=')).toEqual([])
  })

  it.each([
    ['a filter that is not known', { filters: ['state=up'] }],
    ['a filter without a value', { filters: ['id'] }],
    ['the name of something every object has', { filters: ['constructor=x'] }],
    ['filters that are no list', { filters: 'id=a' }],
    ['a place that is no string', { after: 7 }],
  ])('refuses a list request with %s', (_what, body) => {
    const request = { query: new URLSearchParams(), bytes: Buffer.from(JSON.stringify(body)), isLocal: true }
    expect(() => answerListRequest(decodeRequest(listNodes, request), listOf([]))).toThrowCode('USAGE')
  })
})
