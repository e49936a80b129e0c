import { checkOptions, OPTION_TYPES } from '@leastwise/base'
import { expect, it } from 'vitest'

type Options = { readonly name?: string } & ({ readonly directory: string } | { readonly store: object })

const TABLE = { name: 'a string?', directory: 'a string?', store: 'an object?' } as const
const optionsOf = (): Options => ({ name: 'a', store: {} })

it('a validation table that lacks an optional option, or the option of one form, does not compile', () => {
  const { name, directory, store } = TABLE
  expect(checkOptions('open', optionsOf(), TABLE, OPTION_TYPES)).toEqual(optionsOf())
  // @ts-expect-error The table lacks `name`.
  expect(() => checkOptions('open', optionsOf(), { directory, store }, OPTION_TYPES)).toThrow('no option "name"')
  // @ts-expect-error The table lacks `store`.
  expect(() => checkOptions('open', optionsOf(), { name, directory }, OPTION_TYPES)).toThrow('no option "store"')
})
