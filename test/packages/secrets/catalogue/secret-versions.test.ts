import {
  assignmentsOf,
  catalogueHistory,
  listSecrets,
  type SecretCatalogueCommand,
  secretCatalogue,
} from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { grantOf, inspectSecret, secretVersions } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { MAX_KEPT_VALUES, MAX_VERSIONS } from '../../../../packages/secrets/src/limits.ts'
import { bytesOf, createSecret, driveCatalogue, grantTask, textOf } from './catalogue-driver.ts'

const update = (value: string, more: { next?: boolean; keep?: number; expiresAt?: number } = {}, now = 2000) =>
  ({ type: 'update', id: 's1', value: bytesOf(value), now, ...more }) satisfies SecretCatalogueCommand
const rollback = (to?: number) =>
  ({ type: 'rollback', id: 's1', now: 3000, ...(to === undefined ? {} : { to }) }) satisfies SecretCatalogueCommand
const retire = (valueVersion: number) =>
  ({ type: 'retire', id: 's1', valueVersion, now: 4000 }) satisfies SecretCatalogueCommand
const switchTo = (valueVersion: number) =>
  ({ type: 'switch', id: 's1', valueVersion, now: 4000 }) satisfies SecretCatalogueCommand

const pinned = (taskId: string, version: number): SecretCatalogueCommand => ({
  type: 'grant',
  taskId,
  nodeId: 'n1',
  references: [{ secretId: 's1', target: 'db', uid: null, gid: null, mode: 0o400, version }],
})

/** Creates a secret that is updated through `values` in order, and a task that gets its current value. */
function withValues(...values: readonly string[]) {
  const driven = driveCatalogue()
  const [first = 'one', ...others] = values
  driven.run(createSecret('s1', 'db', first))
  driven.run(grantTask('t1', 'n1', 's1'))
  for (const value of others) driven.run(update(value))
  const given = () =>
    assignmentsOf(driven.state(), 'n1').secrets.map(
      ({ id, value, valueVersion }) => `${id} ${valueVersion}=${value.expose(textOf)}`,
    )
  const rows = () => secretVersions(driven.state(), 's1').map(({ valueVersion, state }) => `${valueVersion} ${state}`)
  return { ...driven, given, rows }
}

describe('a new value of a secret', () => {
  it('goes to every task that has the secret, and the labels keep their version', () => {
    const { run, state, given } = withValues('one')
    run(update('two!'))
    expect(given()).toEqual(['s1 2=two!'])
    expect(inspectSecret(state(), 's1')).toMatchObject({ version: 1, valueVersion: 2, sizeBytes: 4, updatedAt: 2000 })
  })

  it('creates no version if it equals the current value and has the same expiry', () => {
    const { run, rows } = withValues('one')
    expect(run(update('one'))).toEqual([])
    expect(run(update('one', { expiresAt: 9000 }))).toHaveLength(1)
    expect(run(update('one', { expiresAt: 9000 }))).toEqual([])
    expect(rows()).toEqual(['2 current', '1 former'])
  })

  it('is refused if it is empty, too large, already expired, or for an unknown secret', () => {
    const { run, state } = withValues('one')
    const before = state()
    expect(() => run(update(''))).toThrowCode('SECRET_VALUE_SIZE')
    expect(() => run({ ...update('x'), value: new Uint8Array(512_000) })).toThrowCode('SECRET_VALUE_SIZE')
    expect(() => run({ ...update('x'), id: 's2' })).toThrowCode('SECRET_UNKNOWN')
    expect(() => run(update('x', { expiresAt: 2000 }))).toThrowCode('SECRET_EXPIRED')
    expect(() => run(update('x', { expiresAt: Number.NaN }))).toThrowCode('SECRET_EXPIRED')
    for (const keep of [-1, 0.5, MAX_KEPT_VALUES + 1]) expect(() => run(update('x', { keep }))).toThrow(RangeError)
    expect(() => run(update('x', {}, Number.NaN))).toThrow(RangeError)
    expect(state()).toBe(before)
  })
})

describe('rolling back a secret', () => {
  it('makes a new version with the former value, so that numbers only grow', () => {
    const { run, state, given, rows } = withValues('one', 'two')
    run(rollback())
    expect(given()).toEqual(['s1 3=one'])
    expect(rows()).toEqual(['3 current', '2 former', '1 former'])
    expect(secretVersions(state(), 's1')[0]).toEqual({
      valueVersion: 3,
      state: 'current',
      from: 1,
      createdAt: 3000,
      sizeBytes: 3,
    })
    run(rollback(2))
    expect(given()).toEqual(['s1 4=two'])
  })

  it('chooses a value that differs from the current value, and loses no kept value', () => {
    const { run, given, rows } = withValues('one', 'two', 'three')
    run(rollback())
    expect(given()).toEqual(['s1 4=two'])
    expect(rows()).toEqual(['4 current', '3 former', '2 retired', '1 former'])
    run(retire(3))
    run(rollback())
    expect(given()).toEqual(['s1 5=one'])
    run(retire(4))
    expect(() => run(rollback())).toThrowCode('SECRET_VERSION_UNKNOWN')
  })

  it('is refused if there is no former value, or if the target is erased or has expired', () => {
    const { run } = withValues('one')
    expect(() => run(rollback())).toThrowCode('SECRET_VERSION_UNKNOWN')
    run(update('two', { expiresAt: 2500 }))
    run({ ...update('three'), now: 2400 })
    expect(() => run(rollback(2))).toThrowCode('SECRET_EXPIRED')
    run(retire(1))
    expect(() => run(rollback(1))).toThrowCode('SECRET_VERSION_UNKNOWN')
    expect(() => run(rollback(9))).toThrowCode('SECRET_VERSION_UNKNOWN')
  })
})

describe('a value that is retired', () => {
  it('is erased from all versions that had it, and appears in no snapshot', () => {
    const { run, state, rows } = withValues('one', 'leaked')
    run(update('three', { keep: 5 }))
    run(rollback(2))
    run(update('five'))
    expect(run(retire(2)).map(({ type }) => type)).toEqual(['version-retired', 'version-retired'])
    expect(rows()).toEqual(['5 current', '4 retired', '3 former', '2 retired', '1 former'])
    const kept = JSON.stringify([...catalogueHistory(state())], (_, value: unknown) =>
      value instanceof Uint8Array ? textOf(value) : value,
    )
    expect(kept).toContain('three')
    expect(kept).not.toContain('leaked')
    expect(run(retire(2))).toEqual([])
  })

  it('can be named by an erased version, if a newer version has the same value', () => {
    const { run, rows } = withValues('one', 'leaked', 'three')
    run(rollback())
    expect(rows()).toEqual(['4 current', '3 former', '2 retired', '1 former'])
    expect(() => run(retire(2))).toThrowCode('SECRET_IN_USE')
    run(update('five', { keep: 3 }))
    run(retire(2))
    expect(rows()).toEqual(['5 current', '4 retired', '3 former', '2 retired', '1 former'])
  })

  it('cannot be the current value', () => {
    const { run } = withValues('one', 'two')
    run(rollback())
    expect(() => run(retire(3))).toThrowCode('SECRET_IN_USE')
    expect(() => run(retire(1))).toThrowCode('SECRET_IN_USE')
    expect(() => run(retire(9))).toThrowCode('SECRET_VERSION_UNKNOWN')
  })
})

describe('the history of a secret', () => {
  it('keeps two former values, or the number that was last set with keep', () => {
    const { run, rows } = withValues('1', '2', '3', '4')
    expect(rows()).toEqual(['4 current', '3 former', '2 former', '1 retired'])
    run(update('5', { keep: 0 }))
    run(update('6'))
    expect(rows().slice(0, 3)).toEqual(['6 current', '5 retired', '4 retired'])
  })

  it('erases an expired value, but only after it is no longer the current value', () => {
    const { run, state, rows, given } = withValues('one')
    run(update('two', { expiresAt: 5000 }))
    const grant = { ...grantTask('t2', 'n1', 's1'), now: 5000 } as SecretCatalogueCommand
    expect(run({ type: 'clear-up', now: 6000 })).toEqual([])
    expect(given()).toEqual(['s1 2=two'])
    expect(() => run(grant)).toThrowCode('SECRET_EXPIRED')
    expect(grantOf(state(), 't2')).toBeNull()
    run(update('three', {}, 3000))
    expect(run({ type: 'clear-up', now: 4999 })).toEqual([])
    run({ type: 'clear-up', now: 5000 })
    expect(rows()).toEqual(['3 current', '2 retired', '1 former'])
    run(grant)
  })

  it('lists at most MAX_VERSIONS versions, and drops the oldest', () => {
    const { run, state } = withValues('one')
    for (let at = 0; at < MAX_VERSIONS + 20; at += 1) run(update(`value ${at}`))
    const rows = secretVersions(state(), 's1')
    expect(rows).toHaveLength(MAX_VERSIONS)
    expect(rows.at(0)?.valueVersion).toBe(MAX_VERSIONS + 21)
    expect(rows.at(-1)?.valueVersion).toBe(22)
  })
})

describe('a task that is pinned to one version', () => {
  it('gets only that version, under its own id, and prevents its erasure', () => {
    const { run, state, given } = withValues('one', 'two')
    run(pinned('t2', 1))
    run(update('three', { keep: 0 }))
    run({ type: 'clear-up', now: 9000 })
    expect(given()).toEqual(['s1 3=three', 's1.t2 1=one'])
    try {
      run(retire(1))
      expect.unreachable()
    } catch (error) {
      expect(error).toMatchObject({ code: 'SECRET_IN_USE', taskIds: ['t2'] })
    }
    expect(grantOf(state(), 't2')?.references[0]?.version).toBe(1)
    run({ type: 'release', taskId: 't2' })
    run({ type: 'clear-up', now: 9000 })
    expect(secretVersions(state(), 's1').at(-1)?.state).toBe('retired')
  })

  it('is refused for a version without a value, and for two versions at once', () => {
    const { run } = withValues('one', 'two')
    run(retire(1))
    expect(() => run(pinned('t2', 1))).toThrowCode('SECRET_VERSION_UNKNOWN')
    expect(() => run(pinned('t2', 3))).toThrowCode('SECRET_VERSION_UNKNOWN')
    const reference = { secretId: 's1', uid: null, gid: null, mode: 0o400 }
    const references = [
      { ...reference, target: 'old', version: 2 },
      { ...reference, target: 'new' },
    ]
    expect(() => run({ type: 'grant', taskId: 't2', nodeId: 'n1', references })).toThrowCode('REFERENCE_INVALID')
  })

  it('cannot make a secret keep more former values than the limit', () => {
    const { run } = withValues('0')
    const fill = () => {
      for (let at = 1; at <= MAX_KEPT_VALUES + 5; at += 1) {
        run(pinned(`pin${at}`, at))
        run(update(String(at)))
      }
    }
    expect(fill).toThrowCode('SECRET_IN_USE')
    run({ type: 'release', taskId: 'pin1' })
    run(update('more'))
  })
})

describe('a rotation of a secret', () => {
  it('has both values valid until one is retired', () => {
    const { run, given, rows } = withValues('one')
    run(update('two', { next: true }))
    expect(given()).toEqual(['s1 1=one', 's1.next 2=two'])
    expect(run(update('two', { next: true }))).toEqual([])
    expect(() => run(update('three'))).toThrowCode('SECRET_ROTATING')
    expect(() => run(update('three', { next: true }))).toThrowCode('SECRET_ROTATING')
    expect(() => run(rollback(1))).toThrowCode('SECRET_ROTATING')
    run(switchTo(2))
    expect(run(switchTo(2))).toEqual([])
    expect(given()).toEqual(['s1 2=two', 's1.previous 1=one'])
    expect(rows()).toEqual(['2 current', '1 previous'])
    run(retire(1))
    expect(given()).toEqual(['s1 2=two'])
    expect(() => run(switchTo(2))).toThrowCode('SECRET_VERSION_UNKNOWN')
  })

  it('is refused for the current value, because neither value could be erased at its end', () => {
    const { run, state } = withValues('one')
    const before = state()
    expect(() => run(update('one', { next: true }))).toThrowCode('SECRET_IN_USE')
    expect(state()).toBe(before)
  })

  it('is undone by retiring the next value before the switch, and by a rollback after the switch', () => {
    const { run, given } = withValues('one')
    run(update('two', { next: true }))
    run(retire(2))
    expect(given()).toEqual(['s1 1=one'])
    run(update('three', { next: true }))
    run(switchTo(3))
    run(rollback())
    expect(given()).toEqual(['s1 4=one', 's1.previous 3=three'])
    expect([run(rollback()), run(rollback(1)), run(rollback(4))]).toEqual([[], [], []])
    expect(() => run(rollback(3))).toThrowCode('SECRET_ROTATING')
    run(retire(3))
    expect(given()).toEqual(['s1 4=one'])
  })

  it('erases the former value at its end, so a rollback needs an explicit older version', () => {
    const { run, given } = withValues('one', 'two')
    run(update('three', { next: true }))
    run(switchTo(3))
    run(retire(2))
    expect(() => run(rollback())).toThrow('the former value, version 2, was erased')
    run(rollback(1))
    expect(given()).toEqual(['s1 4=one'])
  })

  it('does not count as a change for a rollback if it was withdrawn, also after a snapshot', () => {
    const { run, state } = withValues('one')
    run(update('never used', { next: true }))
    run(retire(2))
    run(update('three'))
    const restored = [...catalogueHistory(state())].reduce(secretCatalogue.evolve, secretCatalogue.initial)
    for (const one of [state(), restored]) expect(secretCatalogue.decide(one, rollback())).toMatchObject([{ from: 1 }])
  })
})

describe('a snapshot of the catalogue', () => {
  it('stores an unchanged secret as secret-created, and an updated secret with all its versions', () => {
    const { run, state } = withValues('one')
    expect([...catalogueHistory(state())].map(({ type }) => type)).toEqual(['secret-created', 'task-granted'])
    run(update('two', { expiresAt: 9000, keep: 7 }))
    run(update('three', { next: true }))
    const history = [...catalogueHistory(state())]
    expect(history.map(({ type }) => type)).toEqual(['secret-restored', 'task-granted'])
    const again = history.reduce(secretCatalogue.evolve, secretCatalogue.initial)
    expect(secretVersions(again, 's1')).toEqual(secretVersions(state(), 's1'))
    expect(listSecrets(again)).toEqual(listSecrets(state()))
    expect(JSON.stringify([...catalogueHistory(again)])).toBe(JSON.stringify(history))
  })
})
