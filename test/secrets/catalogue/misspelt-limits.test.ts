import { inspectSecret, type SecretCatalogueCommand, secretCatalogue } from '@leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'

const { initial, decide, evolve } = secretCatalogue
const fields = { id: 's1', name: 'card', value: Uint8Array.of(1), labels: {}, now: 1 }
const run = (command: object, state = initial) =>
  decide(state, { ...fields, ...command } as SecretCatalogueCommand).reduce(evolve, state)

describe('the limits of a secret in the catalogue', () => {
  it.for(['zone', 'Zone', 'ZONES', 'zoens', 'service', 'Services', 'serivces'])('refuse the field %s', (field) => {
    for (const value of ['pay', ['pay']])
      expect(() => run({ type: 'create', [field]: value })).toThrow(
        /has no field .*; give (zones|services) with a list/,
      )
  })

  it('let other fields pass, also an empty one and one beside the right spelling', () => {
    for (const more of [{ timezone: 'UTC', done: true, owner: 'me' }, { zone: undefined }, { service: null }])
      expect(inspectSecret(run({ type: 'create', ...more }), 's1')).not.toHaveProperty('zones')
    expect(inspectSecret(run({ type: 'create', zone: 'pay', zones: ['pay'] }), 's1')?.zones).toEqual(['pay'])
  })

  it('refuse an update that would narrow them, and take one that repeats them', () => {
    const [open, limited] = [run({ type: 'create' }), run({ type: 'create', zones: ['pay', 'web'] })]
    const update = { type: 'update', value: Uint8Array.of(2) }
    for (const limit of [{ zones: ['pay'] }, { zone: 'pay' }, { services: ['shop'] }])
      for (const state of [open, limited])
        expect(() => run({ ...update, ...limit }, state)).toThrow('an update cannot change the')
    expect(inspectSecret(run({ ...update, zones: ['web', 'pay'] }, limited), 's1')?.valueVersion).toBe(2)
  })
})
