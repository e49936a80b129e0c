import { expect, it } from 'vitest'
import {
  decideSecrets,
  evolveSecrets,
  INITIAL_SECRETS,
  type SecretsState,
  type StoredEvent,
  snapshotOfSecrets,
} from '../../../../packages/secrets/src/node/server/secrets-state.ts'

const eventsOf = (state: SecretsState) => JSON.parse(`[${[...snapshotOfSecrets(state)].join()}]`) as StoredEvent[]

it('the state of openSecrets counts its current values, and refuses more than 64 MiB', () => {
  const create = { type: 'create', id: 'a', name: 'a', value: new Uint8Array(5), labels: {}, now: 1 } as const
  const update = { type: 'update', id: 'a', value: new Uint8Array(7), keep: 0, now: 2 } as const
  const state = decideSecrets(INITIAL_SECRETS, [create, update]).reduce(evolveSecrets, INITIAL_SECRETS)
  expect(state).toMatchObject({ sizeBytes: 7, formerValuesSince: 2 })
  const again = eventsOf(state).reduce(evolveSecrets, INITIAL_SECRETS)
  expect(again).toMatchObject({ sizeBytes: 7, formerValuesSince: null })
  expect(decideSecrets(state, [{ type: 'remove', id: 'a' }]).reduce(evolveSecrets, state).sizeBytes).toBe(0)

  const withRoomFor = (bytes: number) => ({ ...INITIAL_SECRETS, sizeBytes: 64 * 1024 * 1024 - bytes })
  expect(decideSecrets(withRoomFor(5), [create])).toHaveLength(1)
  expect(() => decideSecrets(withRoomFor(4), [create])).toThrowCode('STATE_TOO_LARGE')
})

it('a snapshot has the current value, also after an earlier one was encrypted in place', () => {
  const create = { type: 'create', id: 'a', name: 'a', value: Buffer.from('former'), labels: {}, now: 1 } as const
  const update = { type: 'update', id: 'a', value: Buffer.from('latest'), keep: 0, now: 2 } as const
  const before = decideSecrets(INITIAL_SECRETS, [create]).reduce(evolveSecrets, INITIAL_SECRETS)
  for (const piece of snapshotOfSecrets(before)) piece.fill(0)
  expect(JSON.stringify(eventsOf(before))).toContain(btoa('former'))

  const text = JSON.stringify(eventsOf(decideSecrets(before, [update]).reduce(evolveSecrets, before)))
  expect(text).toContain(btoa('latest'))
  expect(text).not.toContain(btoa('former'))
})
