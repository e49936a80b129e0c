import {
  assignmentsOf,
  completeSet,
  createHold,
  decodeAssignmentSet,
  encodeAssignmentSet,
  memoryMount,
  type SecretCatalogueCommand,
  secretCatalogue,
  withdraw,
} from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'

const { initial, decide, evolve } = secretCatalogue
const create = { type: 'create', id: 's1', name: 'card', value: Uint8Array.of(1), now: 1 }
const update = { type: 'update', id: 's1', value: Uint8Array.of(2), now: 1 }
const grant = { type: 'grant', taskId: 't1', nodeId: 'n1', references: [{ secretId: 's1', target: 'pin' }] }
const run = (command: object, state = initial) => decide(state, command as SecretCatalogueCommand).reduce(evolve, state)

describe('the limits of a secret in the catalogue', () => {
  it.for(['zone', 'Zone', 'ZONES', 'zoens', 'service', 'Services', 'serivces'])('refuse the field %s', (field) => {
    for (const value of ['pay', ['pay']])
      for (const command of [create, update])
        expect(() => run({ ...command, [field]: value })).toThrow(/has no option .*; it has .*zones, services/)
  })

  it.for(['zones', 'services'])('refuse %s that are undefined', (field) => {
    expect(() => run({ ...create, [field]: undefined })).toThrow(TypeError)
    expect(() => run({ ...update, [field]: undefined }, run(create))).toThrow(TypeError)
  })

  it('refuse an update that would narrow them, and take one that repeats them', () => {
    const [open, limited] = [run(create), run({ ...create, zones: ['pay', 'web'] })]
    for (const limit of [{ zones: ['pay'] }, { services: ['shop'] }])
      for (const state of [open, limited])
        expect(() => run({ ...update, ...limit }, state)).toThrow('an update cannot change the')
    expect(inspectSecret(run({ ...update, zones: ['web', 'pay'] }, limited), 's1')?.valueVersion).toBe(2)
  })
})

describe('the expiry of a value', () => {
  it('is refused in create, and if it is undefined', () => {
    expect(() => run({ ...create, expiresAt: 100 })).toThrow('the command create has no option "expiresAt"')
    expect(() => run({ ...update, expiresAt: undefined }, run(create))).toThrow(TypeError)
  })

  it('makes a grant need now', () => {
    const expiring = run({ ...update, expiresAt: 100 }, run(create))
    for (const command of [grant, { ...grant, now: undefined }]) {
      expect(() => run(command, expiring)).toThrow('the command grant needs now')
      expect(decide(run(create), command as never)).toHaveLength(1)
    }
    expect(decide(expiring, { ...grant, now: 99 } as never)).toHaveLength(1)
    expect(() => run({ ...grant, now: 100 }, expiring)).toThrowCode('SECRET_EXPIRED')
  })
})

it('a value of only line ends is refused, but a stored one is granted', () => {
  expect(() => run({ ...create, value: '\n' })).toThrowCode('SECRET_VALUE_SIZE')
  expect(() => run({ ...update, value: '\r\n' }, run(create))).toThrowCode('SECRET_VALUE_SIZE')
  const bytesOf = (hex: string) => Uint8Array.fromHex(hex)
  for (const value of ['\uFEFF\r\n', ...['efbbbf', 'efbbbf0d0a', 'fffe', 'fffe0d000a00'].map(bytesOf)])
    expect(() => run({ ...create, value })).toThrowCode('SECRET_VALUE_SIZE')
  for (const value of ['\uFEFFa', ...['efbb', '010203', '00', 'efbbbf00', 'fffe6100'].map(bytesOf)])
    expect(inspectSecret(run({ ...create, value }), 's1')).toMatchObject({ name: 'card' })
  const value = Uint8Array.of(0x0a)
  const stored = evolve(initial, { type: 'secret-created', id: 's1', name: 'card', value, labels: {}, at: 1 })
  using hold = createHold()
  hold.apply(decodeAssignmentSet(encodeAssignmentSet(completeSet(assignmentsOf(run(grant, stored), 'n1')))) as never)
  expect(hold.size()).toBe(1)
})

it.each(['t1\n', ' t1', ''])('each release refuses the id %j, which no grant can have', async (id) => {
  const state = run(grant, run(create))
  expect(() => run({ type: 'release', taskId: id }, state)).toThrowCode('ID_INVALID')
  expect(() => run({ type: 'release-node', nodeId: id }, state)).toThrowCode('ID_INVALID')
  expect(() => createHold().release(id)).toThrowCode('ID_INVALID')
  await expect(withdraw(memoryMount(), id)).rejects.toThrowCode('ID_INVALID')
  const ownMount = { ...memoryMount(), withdraw: async () => expect.unreachable() }
  await expect(withdraw(ownMount, id)).rejects.toThrowCode('ID_INVALID')
  await expect(memoryMount().withdraw(id)).rejects.toThrowCode('ID_INVALID')
})
