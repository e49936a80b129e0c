import { type SecretCatalogueState, secretCatalogue } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { changedSecrets, secretHasValue } from '../../../../packages/manager/src/state/secrets/secret-queries.ts'

const { initial, decide, evolve } = secretCatalogue
const apply = (state: SecretCatalogueState, command: Parameters<typeof decide>[1]): SecretCatalogueState =>
  decide(state, command).reduce(evolve, state)
const created = apply(initial, { type: 'create', id: 's1', name: 'db', value: Buffer.from('one'), labels: {}, now: 1 })
const updated = apply(created, { type: 'update', id: 's1', value: Buffer.from('two'), now: 2 })

it('changedSecrets names each secret with a new version', () => {
  expect(changedSecrets(created, updated)).toEqual(['s1'])
  expect(changedSecrets(updated, updated)).toEqual([])
})

it('secretHasValue compares bytes with the current value', () => {
  expect(secretHasValue(updated, 's1', Buffer.from('two'))).toBe(true)
  expect(secretHasValue(updated, 's1', Buffer.from('one'))).toBe(false)
  expect(secretHasValue(updated, 's2', Buffer.from('two'))).toBe(false)
  for (const value of ['two', undefined, 2, {}])
    expect(() => secretHasValue(updated, 's1', value as never)).toThrow(TypeError)
})
