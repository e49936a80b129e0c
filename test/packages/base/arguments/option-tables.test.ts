import { OBJECT, optional, readOptions, STRING } from '@leastwise/base'
import { expect, it } from 'vitest'

type Options = { readonly name?: string } & ({ readonly directory: string } | { readonly store: object })

const TABLE = { name: optional(STRING), directory: optional(STRING), store: optional(OBJECT) }
const optionsOf = (): Options => ({ name: 'a', store: {} })

it('a validation table that lacks an optional option, or the option of one form, does not compile', () => {
  const { name, directory, store } = TABLE
  expect(readOptions('open', optionsOf(), TABLE)).toEqual(optionsOf())
  // @ts-expect-error The table lacks `name`.
  expect(() => readOptions('open', optionsOf(), { directory, store })).toThrow('no option "name"')
  // @ts-expect-error The table lacks `store`.
  expect(() => readOptions('open', optionsOf(), { name, directory })).toThrow('no option "store"')
})
