import { listSecrets } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { snapshotOfSecrets } from '../../../../../blocks/server/src/secrets/state/secrets-snapshot.ts'
import {
  decideReach,
  decideSecrets,
  evolveSecrets,
  INITIAL_SECRETS,
  type SecretsState,
  type StoredEvent,
} from '../../../../../blocks/server/src/secrets/state/secrets-state.ts'

function eventsOf(state: SecretsState): StoredEvent[] {
  const texts = Array.from(snapshotOfSecrets(state), (piece) => Buffer.from(piece).toString())
  return JSON.parse(`[${texts.join()}]`) as StoredEvent[]
}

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

it('a snapshot has the current value, also after an earlier one has filled the cache', () => {
  const create = { type: 'create', id: 'a', name: 'a', value: Buffer.from('former'), labels: {}, now: 1 } as const
  const update = { type: 'update', id: 'a', value: Buffer.from('latest'), keep: 0, now: 2 } as const
  const before = decideSecrets(INITIAL_SECRETS, [create]).reduce(evolveSecrets, INITIAL_SECRETS)
  expect(JSON.stringify(eventsOf(before))).toContain(btoa('former'))

  const text = JSON.stringify(eventsOf(decideSecrets(before, [update]).reduce(evolveSecrets, before)))
  expect(text).toContain(btoa('latest'))
  expect(text).not.toContain(btoa('former'))
})

it('a snapshot of several pieces has the current secrets, zones and grants, and nothing of an earlier one', () => {
  let state = INITIAL_SECRETS
  /** Each step fills the cache. */
  const apply = (events: readonly StoredEvent[]): void => {
    state = events.reduce(evolveSecrets, state)
    const reopened = eventsOf(state).reduce(evolveSecrets, INITIAL_SECRETS)
    expect(reopened.grantIds.get('job')).toBe(state.grantIds.get('job'))
    expect(listSecrets(reopened.catalogue)).toEqual(listSecrets(state.catalogue))
  }
  for (const id of ['a', 'b', 'c'])
    apply(decideSecrets(state, [{ type: 'create', id, name: id, value: Buffer.alloc(30_000, id), labels: {}, now: 1 }]))
  expect([...snapshotOfSecrets(state)]).toHaveLength(3)
  const grant = { type: 'grant', taskId: 'job', nodeId: 'n', references: [] } as const
  apply(decideSecrets(state, [grant]))
  apply(decideSecrets(state, [{ type: 'release', taskId: 'job' }, grant]))
  apply(decideReach(state, 'a', 'zones', ['pay']))
  apply(decideSecrets(state, [{ type: 'remove', id: 'b' }]))
  expect(JSON.stringify(eventsOf(state))).not.toContain(btoa('bbbbbb'))
})

it('a snapshot after a removal encodes only the small secrets beside the removed one again', () => {
  const ids = Array.from({ length: 300 }, (_, at) => `s${at}`)
  const valueOf = (id: string): Buffer => Buffer.alloc(id.endsWith('0') ? 20_000 : 30, `${id} `)
  const creations = ids.map((id) => ({ type: 'create', id, name: id, value: valueOf(id), labels: {}, now: 1 }) as const)
  let state = decideSecrets(INITIAL_SECRETS, creations).reduce(evolveSecrets, INITIAL_SECRETS)
  for (const id of ids.slice(0, 20)) {
    const formerPieces = new Set(snapshotOfSecrets(state))
    state = decideSecrets(state, [{ type: 'remove', id }]).reduce(evolveSecrets, state)
    expect(new Set(snapshotOfSecrets(state)).difference(formerPieces).size).toBeLessThanOrEqual(1)
    expect(JSON.stringify(eventsOf(state))).not.toContain(valueOf(id).subarray(0, 30).toBase64())
  }
  const reopened = eventsOf(state).reduce(evolveSecrets, INITIAL_SECRETS)
  expect(listSecrets(reopened.catalogue)).toHaveLength(280)
})
