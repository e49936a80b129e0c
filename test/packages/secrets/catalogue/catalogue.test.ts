import { inspect } from 'node:util'
import type { GrantReference } from '@leastwise/secrets/reference.ts'
import {
  assignmentsOf,
  catalogueHistory,
  listSecrets,
  SecretsError,
  secretByName,
  secretCatalogue,
} from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { grantOf, inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import {
  MAX_LABEL_KEY_BYTES,
  MAX_LABEL_VALUE_BYTES,
  MAX_LABELS,
  MAX_SECRET_BYTES,
} from '../../../../packages/secrets/src/limits.ts'
import { MAX_REFERENCES } from '../../../../packages/secrets/src/reference.ts'
import { bytesOf, createSecret, driveCatalogue, grantTask, textOf } from './catalogue-driver.ts'

const MARK = 'hunter2-marked-value'

describe('creating a secret', () => {
  it('makes its metadata, but not its value, available to list and inspect', () => {
    const { run, state } = driveCatalogue()
    run({ ...createSecret('s1', 'db', MARK), type: 'create', labels: { env: 'test' } } as never)
    const summary = {
      id: 's1',
      name: 'db',
      labels: { env: 'test' },
      createdAt: 1000,
      updatedAt: 1000,
      version: 1,
      valueVersion: 1,
      sizeBytes: MARK.length,
    }
    expect(listSecrets(state())).toEqual([summary])
    expect(inspectSecret(state(), 's1')).toEqual({ ...summary, users: [] })
    expect(secretByName(state(), 'DB')).toEqual({ ...summary, users: [] })
    expect(inspectSecret(state(), 's2')).toBeNull()
    expect(secretByName(state(), 'other')).toBeNull()
    expect(() => secretByName(state(), '/')).toThrowCode('SECRET_NAME_INVALID')
  })

  it('sorts the list by name', () => {
    const { run, state } = driveCatalogue()
    for (const name of ['c', 'a', 'b']) run(createSecret(`id-${name}`, name))
    expect(listSecrets(state()).map(({ name }) => name)).toEqual(['a', 'b', 'c'])
  })

  it('copies the value, so that the caller can wipe its bytes', () => {
    const { run, state, log } = driveCatalogue()
    const value = bytesOf('value')
    run({ type: 'create', id: 's1', name: 'db', value, labels: {}, now: 1 })
    value.fill(0)
    const [event] = log
    expect(event?.type === 'secret-created' && textOf(event.value)).toBe('value')
    if (event?.type === 'secret-created') event.value.fill(0)
    run(grantTask('t1', 'n1', 's1'))
    expect(assignmentsOf(state(), 'n1').secrets[0]?.value.expose(textOf)).toBe('value')
  })

  it('accepts 1 to 511,999 bytes', () => {
    const { run, state } = driveCatalogue()
    const create = (sizeBytes: number) => () =>
      run({
        type: 'create',
        id: `s${sizeBytes}`,
        name: `n${sizeBytes}`,
        value: new Uint8Array(sizeBytes),
        labels: {},
        now: 1,
      })
    expect(MAX_SECRET_BYTES).toBe(511_999)
    create(1)()
    create(511_999)()
    expect(create(0)).toThrowCode('SECRET_VALUE_SIZE')
    expect(create(512_000)).toThrowCode('SECRET_VALUE_SIZE')
    expect(listSecrets(state()).map(({ sizeBytes }) => sizeBytes)).toEqual([1, 511_999])
  })

  it('refuses a name or id that is taken or invalid', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'Db'))
    const before = state()
    expect(() => run(createSecret('s2', 'dB'))).toThrowCode('SECRET_EXISTS')
    expect(() => run(createSecret('s1', 'other'))).toThrowCode('SECRET_EXISTS')
    expect(() => run(createSecret('s2', '-'))).toThrowCode('SECRET_NAME_INVALID')
    expect(() => run(createSecret('../s', 'other'))).toThrowCode('ID_INVALID')
    expect(() => run(createSecret('x'.repeat(129), 'other'))).toThrowCode('ID_INVALID')
    expect(() => run(createSecret('s2', 'other', 'value', Number.NaN))).toThrow(RangeError)
    expect(state()).toBe(before)
  })

  it.each<[string, Record<string, string>]>([
    ['too many', Object.fromEntries(Array.from({ length: MAX_LABELS + 1 }, (_, at) => [`k${at}`, '']))],
    ['an empty key', { '': 'x' }],
    ['a long key', { ['k'.repeat(MAX_LABEL_KEY_BYTES + 1)]: '' }],
    ['a long value', { k: 'é'.repeat(MAX_LABEL_VALUE_BYTES / 2 + 1) }],
    ['a control character', { k: 'a\u0000b' }],
    ['half a surrogate pair', { k: '\udc00' }],
  ])('refuses labels with %s', (_, labels) => {
    const { run } = driveCatalogue()
    expect(() => run({ type: 'create', id: 's1', name: 'db', value: bytesOf('x'), labels, now: 1 })).toThrowCode(
      'SECRET_LABELS_INVALID',
    )
  })

  it('accepts label keys such as __proto__ and constructor', () => {
    const { run, state } = driveCatalogue()
    const labels = JSON.parse('{"__proto__":"a","constructor":"b"}') as Record<string, string>
    run({ type: 'create', id: 's1', name: 'db', value: bytesOf('x'), labels, now: 1 })
    expect(Object.entries(listSecrets(state())[0]?.labels ?? {})).toEqual([
      ['__proto__', 'a'],
      ['constructor', 'b'],
    ])
  })
})

describe('updating labels', () => {
  it('replaces them only if the caller names the current version', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run({ type: 'update-labels', id: 's1', labels: { a: '1' }, version: 1, now: 2000 })
    expect(inspectSecret(state(), 's1')).toMatchObject({
      labels: { a: '1' },
      version: 2,
      createdAt: 1000,
      updatedAt: 2000,
    })
    expect(() => run({ type: 'update-labels', id: 's1', labels: {}, version: 1, now: 3000 })).toThrowCode(
      'SECRET_VERSION_STALE',
    )
    expect(() => run({ type: 'update-labels', id: 's9', labels: {}, version: 1, now: 3000 })).toThrowCode(
      'SECRET_UNKNOWN',
    )
    expect(() => run({ type: 'update-labels', id: 's1', labels: { '': '' }, version: 2, now: 3000 })).toThrowCode(
      'SECRET_LABELS_INVALID',
    )
  })
})

describe('granting secrets to a task', () => {
  it('gives a node exactly what its tasks need', () => {
    const { run, state } = driveCatalogue()
    for (const id of ['s1', 's2', 's3']) run(createSecret(id, `name-${id}`, `value of ${id}`))
    run(grantTask('t1', 'n1', 's1'))
    run(grantTask('t2', 'n1', 's1', 's2'))
    run(grantTask('t3', 'n2', 's2'))
    const { secrets, tasks } = assignmentsOf(state(), 'n1')
    expect(secrets.map(({ id, name, value }) => [id, name, value.expose(textOf)])).toEqual([
      ['s1', 'name-s1', 'value of s1'],
      ['s2', 'name-s2', 'value of s2'],
    ])
    expect(tasks.map(({ id, secretIds }) => [id, secretIds])).toEqual([
      ['t1', ['s1']],
      ['t2', ['s1', 's2']],
    ])
    expect(assignmentsOf(state(), 'n2').secrets.map(({ id }) => id)).toEqual(['s2'])
    expect(assignmentsOf(state(), 'n3')).toEqual({ secrets: [], tasks: [] })
    expect(inspectSecret(state(), 's1')?.users).toEqual([
      { taskId: 't1', nodeId: 'n1' },
      { taskId: 't2', nodeId: 'n1' },
    ])
    expect(grantOf(state(), 't3')).toMatchObject({ nodeId: 'n2', secretIds: ['s2'] })
    expect(grantOf(state(), 't9')).toBeNull()
  })

  it('lists a secret only once if a task has it under two file names', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run(grantTask('t1', 'n1', 's1', 's1'))
    expect(assignmentsOf(state(), 'n1').secrets).toHaveLength(1)
    expect(grantOf(state(), 't1')?.references).toHaveLength(2)
  })

  it('can be repeated identically, but cannot be changed', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run(grantTask('t1', 'n1', 's1'))
    expect(run(grantTask('t1', 'n1', 's1'))).toEqual([])
    const before = state()
    expect(() => run(grantTask('t1', 'n2', 's1'))).toThrowCode('TASK_GRANTED')
    expect(() => run(grantTask('t1', 'n1'))).toThrowCode('TASK_GRANTED')
    expect(state()).toBe(before)
  })

  const reference: GrantReference = { secretId: 's1', target: 'f', uid: null, gid: null, mode: 0o400 }
  it.each<[string, readonly GrantReference[], string]>([
    ['an unknown secret', [{ ...reference, secretId: 's2' }], 'SECRET_UNKNOWN'],
    ['a path', [{ ...reference, target: '../f' }], 'REFERENCE_INVALID'],
    ['a special mode', [{ ...reference, mode: 0o2400 }], 'REFERENCE_INVALID'],
    ['an impossible owner', [{ ...reference, uid: 2 ** 32 }], 'REFERENCE_INVALID'],
    ['one target twice', [reference, reference], 'TARGET_DUPLICATE'],
    [
      'too many references',
      Array.from({ length: MAX_REFERENCES + 1 }, (_, at) => ({ ...reference, target: `f${at}` })),
      'REFERENCE_INVALID',
    ],
  ])('refuses %s', (_, references, code) => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    const before = state()
    expect(() => run({ type: 'grant', taskId: 't1', nodeId: 'n1', references })).toThrowCode(code)
    expect(() => run({ type: 'grant', taskId: '.', nodeId: 'n1', references: [] })).toThrowCode('ID_INVALID')
    expect(() => run({ type: 'grant', taskId: 't1', nodeId: '', references: [] })).toThrowCode('ID_INVALID')
    expect(state()).toBe(before)
  })
})

describe('removing secrets and releasing tasks', () => {
  it('refuses to remove a secret that tasks use, and names the tasks', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    for (const task of ['t5', 't3', 't4', 't1', 't2']) run(grantTask(task, 'n1', 's1'))
    try {
      run({ type: 'remove', id: 's1' })
      expect.unreachable()
    } catch (error) {
      expect(error).toBeInstanceOf(SecretsError)
      expect(error).toMatchObject({ code: 'SECRET_IN_USE', taskIds: ['t1', 't2', 't3', 't4', 't5'] })
      expect(String(error)).toContain('t1, t2, t3 and 2 more')
    }
    expect(listSecrets(state())).toHaveLength(1)
  })

  it('removes a secret after its last task is released, and frees its name', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run(grantTask('t1', 'n1', 's1'))
    run({ type: 'release', taskId: 't1' })
    expect(run({ type: 'release', taskId: 't1' })).toEqual([])
    run({ type: 'remove', id: 's1' })
    expect(listSecrets(state())).toEqual([])
    expect(() => run({ type: 'remove', id: 's1' })).toThrowCode('SECRET_UNKNOWN')
    run(createSecret('s2', 'DB'))
    expect(secretByName(state(), 'db')?.id).toBe('s2')
  })

  it('releases all tasks of one node, and no task of another node', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    for (const [task, node] of [
      ['t1', 'n1'],
      ['t2', 'n1'],
      ['t3', 'n2'],
    ] as const)
      run(grantTask(task, node, 's1'))
    expect(run({ type: 'release-node', nodeId: 'n1' })).toEqual([
      { type: 'task-released', taskId: 't1' },
      { type: 'task-released', taskId: 't2' },
    ])
    expect(run({ type: 'release-node', nodeId: 'n1' })).toEqual([])
    expect(assignmentsOf(state(), 'n1')).toEqual({ secrets: [], tasks: [] })
    expect(inspectSecret(state(), 's1')?.users).toEqual([{ taskId: 't3', nodeId: 'n2' }])
  })
})

describe('the state of the catalogue', () => {
  it('is not changed by later events', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run(grantTask('t1', 'n1', 's1'))
    const before = state()
    run({ type: 'release', taskId: 't1' })
    run({ type: 'remove', id: 's1' })
    expect(assignmentsOf(before, 'n1').secrets[0]?.value.expose(textOf)).toBe('value')
    expect(listSecrets(before)).toHaveLength(1)
  })

  it('shows no value when it is printed, and neither do assignments or query results', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db', MARK))
    run(grantTask('t1', 'n1', 's1'))
    const shown = [state(), assignmentsOf(state(), 'n1'), listSecrets(state()), inspectSecret(state(), 's1')].map(
      (value) => inspect(value, { depth: 50, showHidden: true }) + JSON.stringify(value),
    )
    for (const text of shown) {
      expect(text).not.toContain(MARK)
      expect(text).not.toContain([...bytesOf(MARK)].slice(0, 6).join(', '))
      expect(text).not.toContain(Buffer.from(MARK).toString('base64').slice(0, 8))
    }
  })

  it('is fast with ten thousand nodes', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'shared'))
    const started = process.cpuUsage()
    for (let at = 0; at < 10_000; at += 1) run(grantTask(`t${at}`, `n${at}`, 's1'))
    const took = process.cpuUsage(started).user / 1000
    expect(assignmentsOf(state(), 'n9999').secrets).toHaveLength(1)
    expect(inspectSecret(state(), 's1')?.users).toHaveLength(10_000)
    // The limit is far above the time with shared structure, and far below the time with a full copy for each grant.
    expect(took).toBeLessThan(3000)
  })

  it('can be rebuilt from its shortest history', () => {
    const { run, state } = driveCatalogue()
    run(createSecret('s1', 'db'))
    run(createSecret('s2', 'gone'))
    run({ type: 'remove', id: 's2' })
    run({ type: 'update-labels', id: 's1', labels: { a: 'b' }, version: 1, now: 5 })
    run({ type: 'update-labels', id: 's1', labels: { a: 'c' }, version: 2, now: 6 })
    run(grantTask('t1', 'n1', 's1'))
    const history = [...catalogueHistory(state())]
    expect(history.map(({ type }) => type)).toEqual(['secret-created', 'secret-labelled', 'task-granted'])
    const again = history.reduce(secretCatalogue.evolve, secretCatalogue.initial)
    expect(inspectSecret(again, 's1')).toEqual(inspectSecret(state(), 's1'))
    expect(assignmentsOf(again, 'n1').tasks).toEqual(assignmentsOf(state(), 'n1').tasks)
  })
})

describe('a secret that is restricted to zones and services', () => {
  const references = [{ secretId: 's1', target: 'db', uid: null, gid: null, mode: 0o400 }]
  const grant = { type: 'grant', taskId: 't1', nodeId: 'n1', references } as const

  it('is granted only to tasks in those zones and services, also after a snapshot', () => {
    const driven = driveCatalogue()
    const reach = { zones: ['inner', 'core', 'inner'], services: ['billing'] }
    driven.run({ ...createSecret('s1', 'db', MARK), type: 'create', ...reach } as never)
    expect(inspectSecret(driven.state(), 's1')).toMatchObject({ zones: ['core', 'inner'], services: ['billing'] })
    const restored = [...catalogueHistory(driven.state())].reduce(secretCatalogue.evolve, secretCatalogue.initial)
    for (const state of [driven.state(), restored]) {
      const asked = (place: object) => () => secretCatalogue.decide(state, { ...grant, ...place })
      expect(asked({ service: 'billing' })).toThrowCode('SECRET_WRONG_ZONE')
      expect(asked({ zone: 'outer', service: 'billing' })).toThrowCode('SECRET_WRONG_ZONE')
      expect(asked({ zone: 'core' })).toThrowCode('SECRET_WRONG_SERVICE')
      expect(asked({ zone: 'core', service: 'shop' })).toThrowCode('SECRET_WRONG_SERVICE')
      expect(asked({ zone: 'core', service: 'billing' })()).toHaveLength(1)
    }
  })

  it.each([
    [[]],
    [['']],
    [['Inner']],
    [['a,b']],
    [['constructor ']],
    [['-a']],
    [Array.from({ length: 65 }, (_, at) => `z${at}`)],
  ])('refuses %j as names', (names) => {
    const driven = driveCatalogue()
    for (const reach of [{ zones: names }, { services: names }])
      expect(() => {
        driven.run({ ...createSecret('s1', 'db', MARK), type: 'create', ...reach } as never)
      }).toThrowCode('SECRET_REACH_INVALID')
  })
})
