import { inspect } from 'node:util'
import type { AssignedTask } from '@leastwise/secrets/assignments/assignment-set.ts'
import { type AssignmentSet, completeSet, createHold, type Hold, Secret } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { secretReaderContract } from '../../../ports/secret-reader.ts'
import { incrementalSet } from '../assignments/incremental-set.ts'
import { bytesOf, textOf } from '../catalogue/catalogue-driver.ts'

const { signal } = new AbortController()
const secret = (id: string, value = `value of ${id}`) => ({ id, name: id, value: Secret.copyOf(bytesOf(value)) })
const task = (id: string, ...secretIds: readonly string[]): AssignedTask => ({ id, secretIds })
type Change = AssignmentSet<AssignedTask>['changes'][number]
const put = (...items: readonly (AssignedTask | ReturnType<typeof secret>)[]): readonly Change[] =>
  items.map((item) =>
    'value' in item
      ? { action: 'update', item: { kind: 'secret', secret: item } }
      : { action: 'update', item: { kind: 'task', task: item } },
  )
const drop = (kind: 'secret' | 'task', id: string): Change => ({ action: 'remove', item: { kind, id } })

/** Creates a hold whose memory the test can inspect, and functions that apply correctly numbered sets. */
function watched() {
  const memory: Uint8Array[] = []
  const hold = createHold<AssignedTask>({
    allocate: (sizeBytes) => {
      const bytes = new Uint8Array(sizeBytes)
      memory.push(bytes)
      return bytes
    },
  })
  const next = (...changes: readonly Change[]) =>
    hold.apply({ type: 'incremental', appliesTo: hold.cursor(), resultsIn: `${Number(hold.cursor()) + 1}`, changes })
  const open = (...changes: readonly Change[]) =>
    hold.apply({ type: 'complete', appliesTo: '', resultsIn: '1', changes })
  const zeros = () => memory.map((bytes) => bytes.every((byte) => byte === 0))
  const read = async (taskId: string, id: string) => {
    using value = await hold.reader(taskId).read(id, { signal })
    return value.expose(textOf)
  }
  return { hold, next, open, zeros, read }
}

secretReaderContract('the reader of a hold', () => {
  const hold = createHold<AssignedTask>()
  hold.apply(completeSet({ secrets: [secret('s1', 'one'), secret('another')], tasks: [task('t1', 's1')] }))
  return { reader: hold.reader('t1'), id: 's1', value: bytesOf('one') }
})

describe('a hold', () => {
  it('gives a task its task-specific value, and wipes that value when the task is removed', async () => {
    const { hold, open, next, read } = watched()
    open(...put(secret('s1'), secret('s1.t1'), task('t1', 's1'), task('t2', 's1')))
    expect(await read('t1', 's1')).toBe('value of s1.t1')
    expect(await read('t2', 's1')).toBe('value of s1')
    next(drop('task', 't1'))
    expect(hold.ids()).toEqual(['s1'])
  })

  it('refuses an older version of a value that was removed while a task needs it', async () => {
    const { open, next, read } = watched()
    const version = (valueVersion: number) => ({ ...secret('s1', `value ${valueVersion}`), valueVersion })
    const refused = [{ secretId: 's1', valueVersion: 1 }]
    open(...put(version(2), task('t1', 's1')))
    expect(next(drop('secret', 's1'), ...put(version(1)))).toMatchObject({ refused })
    open(...put(task('t1', 's1')))
    expect(next(...put(version(1)))).toMatchObject({ refused })
    await expect(read('t1', 's1')).rejects.toThrowCode('SECRET_UNKNOWN')
    next(...put(version(3)))
    expect(await read('t1', 's1')).toBe('value 3')
  })

  it('shows a task its own secrets and no others', async () => {
    const { open, read } = watched()
    open(...put(secret('s1'), secret('s2'), task('t1', 's1'), task('t2', 's2')))
    expect(await read('t1', 's1')).toBe('value of s1')
    await expect(read('t1', 's2')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await expect(read('t3', 's2')).rejects.toThrowCode('SECRET_NOT_GRANTED')
  })

  it('reports which tasks a set has updated or removed', () => {
    const { open, next } = watched()
    const [t1, t2] = [task('t1'), task('t2')]
    expect(open(...put(t1))).toEqual({ updated: [t1], removed: [] })
    expect(next(...put(t2), drop('task', 't1'), drop('task', 't9'))).toEqual({ updated: [t2], removed: ['t1'] })
    expect(open(...put(t1))).toEqual({ updated: [t1], removed: ['t2'] })
  })

  it('reports a repeated task as updated only if a field or a value has changed', () => {
    const hold = createHold()
    const poll = (one: object, value = 'a') =>
      hold.apply(completeSet({ secrets: [secret('s1', value)], tasks: [one as AssignedTask] })).updated.length
    const fresh = () => ({ ...task('t1', 's1'), input: Uint8Array.of(1), at: new Date(0), env: new Map([['A', 1n]]) })
    expect([poll(fresh()), poll(fresh()), poll({ at: null, ...(fresh() as object) })]).toEqual([1, 0, 0])
    expect([poll(fresh(), 'b'), poll(fresh(), 'b'), poll(fresh())]).toEqual([1, 0, 1])
    for (const change of [{ input: Uint8Array.of(2) }, { at: new Date(1) }, { env: new Map([['A', '1']]) }])
      expect([poll({ ...fresh(), ...change }), poll(fresh())]).toEqual([1, 1])
    const reused = fresh()
    expect([poll(reused), poll(Object.assign(reused, { at: new Date(2) }))]).toEqual([0, 1])
    const incomparable = { ...fresh(), run: () => undefined }
    expect([poll(incomparable), poll(incomparable)]).toEqual([1, 1])
  })

  it('wipes a secret with its last task, not before', () => {
    const { hold, open, next, zeros } = watched()
    open(...put(secret('s1'), task('t1', 's1'), task('t2', 's1', 's1')))
    next(drop('task', 't1'))
    expect([hold.ids(), zeros()]).toEqual([['s1'], [false]])
    next(drop('task', 't2'))
    expect([hold.ids(), zeros()]).toEqual([[], [true]])
  })

  it('keeps a secret that passes from one task to another within a set, in either order', () => {
    const { hold, open, next, zeros } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    next(drop('task', 't1'), ...put(task('t2', 's1')))
    next(...put(task('t3', 's1')), drop('task', 't2'))
    expect([hold.ids(), zeros()]).toEqual([['s1'], [false]])
  })

  it('replaces the secrets of a task that now needs other secrets', async () => {
    const { hold, open, next, read, zeros } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    next(...put(secret('s2'), task('t1', 's2')))
    expect([hold.ids(), zeros()]).toEqual([['s2'], [true, false]])
    await expect(read('t1', 's1')).rejects.toThrowCode('SECRET_NOT_GRANTED')
  })

  it('keeps a secret that arrives before its task', async () => {
    const { open, next, read } = watched()
    open(...put(secret('s1')))
    next(...put(task('t1', 's1')))
    expect(await read('t1', 's1')).toBe('value of s1')
  })

  it('wipes a value that is replaced', async () => {
    const { open, next, read, zeros } = watched()
    open(...put(secret('s1', 'old'), task('t1', 's1')))
    next(...put(secret('s1', 'new')))
    expect(zeros()).toEqual([true, false])
    expect(await read('t1', 's1')).toBe('new')
  })

  it('wipes a secret that the manager removes, although a task still needs it', async () => {
    const { open, next, read, zeros } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    next(drop('secret', 's1'))
    expect(zeros()).toEqual([true])
    await expect(read('t1', 's1')).rejects.toThrowCode('SECRET_UNKNOWN')
  })

  it('wipes all but the listed secrets when a new stream opens', () => {
    const { hold, open, zeros } = watched()
    open(...put(secret('s1'), secret('s2'), task('t1', 's1'), task('t2', 's2')))
    open(...put(secret('s2'), task('t2', 's2')))
    expect([hold.ids(), zeros()]).toEqual([['s2'], [true, true, false]])
  })

  it('wipes all secrets when it is cleared or disposed', async () => {
    const { hold, open, read, zeros } = watched()
    open(...put(secret('s1'), secret('s2'), task('t1', 's1')))
    hold.clear()
    expect([hold.size(), hold.tasks(), hold.cursor(), zeros()]).toEqual([0, [], '', [true, true]])
    await expect(read('t1', 's1')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    open(...put(secret('s1'), task('t1', 's1')))
    hold[Symbol.dispose]()
    expect(zeros()).toEqual([true, true, true])
  })

  it('copies the values of a set, and does not wipe the originals', () => {
    const { open, zeros, hold } = watched()
    const mine = secret('s1', 'mine')
    open(...put(mine, task('t1', 's1')))
    hold.clear()
    expect(zeros()).toEqual([true])
    expect(mine.value.expose(textOf)).toBe('mine')
  })

  it('prints no value', () => {
    const { hold, open } = watched()
    open(...put(secret('s1', 'hunter2-marked'), task('t1', 's1')))
    expect(
      inspect(hold, { depth: 20, showHidden: true }) + inspect(hold.reader('t1')) + JSON.stringify(hold),
    ).not.toContain('hunter2')
  })
})

describe('a task that ended on the worker first', () => {
  it('loses its secrets at once, and its reader refuses every read', async () => {
    const { hold, open, read, zeros } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    const reader = hold.reader('t1')
    hold.release('t1')
    hold.release('t1')
    expect([hold.size(), zeros()]).toEqual([0, [true]])
    await expect(reader.read('s1', { signal })).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await expect(read('t1', 's1')).rejects.toThrowCode('SECRET_NOT_GRANTED')
  })

  it('does not get its secrets back from sets that still list it', () => {
    const { hold, open, next, zeros } = watched()
    open(...put(secret('s1'), secret('s2'), task('t1', 's1'), task('t2', 's2')))
    hold.release('t1')
    expect(next(...put(task('t1', 's1'))).updated).toEqual([])
    expect(open(...put(secret('s1'), secret('s2'), task('t1', 's1'), task('t2', 's2'))).removed).toEqual([])
    expect([hold.ids(), hold.tasks().map(({ id }) => id), zeros()]).toEqual([['s2'], ['t2'], [true, true, true, false]])
    expect(next(drop('task', 't1'), drop('secret', 's1')).removed).toEqual(['t1'])
  })

  it('causes ASSIGNMENT_GAP for a new task that needs its wiped value, and nothing changes', async () => {
    const { hold, open, next, read } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    hold.release('t1')
    expect(() => next(...put(task('t2', 's1')))).toThrowCode('ASSIGNMENT_GAP')
    expect([hold.cursor(), hold.tasks()]).toEqual(['1', []])
    open(...put(secret('s1'), task('t2', 's1')))
    expect(await read('t2', 's1')).toBe('value of s1')
  })

  it('causes no gap if the new set has the value, or if the value was removed in between', async () => {
    const { hold, open, next, read } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    hold.release('t1')
    next(...put(secret('s1'), task('t2', 's1')))
    expect(await read('t2', 's1')).toBe('value of s1')
    hold.release('t2')
    next(drop('task', 't2'), drop('secret', 's1'))
    next(...put(task('t3', 's1')))
    await expect(read('t3', 's1')).rejects.toThrowCode('SECRET_UNKNOWN')
  })
})

describe('a set that is refused', () => {
  const untouched = (hold: Hold<AssignedTask>, act: () => unknown, code: string): void => {
    const before = [hold.cursor(), hold.ids(), hold.tasks()]
    expect(act).toThrowCode(code)
    expect([hold.cursor(), hold.ids(), hold.tasks()]).toEqual(before)
  }

  it('leaves the hold as it was', () => {
    const { hold, open, next } = watched()
    open(...put(secret('s1'), task('t1', 's1')))
    untouched(
      hold,
      () => hold.apply({ type: 'incremental', appliesTo: '7', resultsIn: '8', changes: [drop('task', 't1')] }),
      'ASSIGNMENT_GAP',
    )
    untouched(hold, () => next(drop('task', 't1'), ...put(task('../x'))), 'ID_INVALID')
    untouched(hold, () => open(...put(secret('s2', ''))), 'SECRET_VALUE_SIZE')
    untouched(
      hold,
      () => hold.apply({ type: 'complete', appliesTo: '1', resultsIn: '2', changes: [] }),
      'ASSIGNMENT_INVALID',
    )
  })

  it('can be a set that was already applied', () => {
    const { hold, open } = watched()
    open(...put(task('t1')))
    const set = incrementalSet({ secrets: [], tasks: [task('t1')] }, { secrets: [], tasks: [] }, hold.cursor())
    expect(set).not.toBeNull()
    if (set !== null) hold.apply(set)
    expect(() => set !== null && hold.apply(set)).toThrowCode('ASSIGNMENT_GAP')
  })
})

describe('versions of a value in a hold', () => {
  const value = (text: string, valueVersion: number, id = 's1') => ({
    ...secret(id, text),
    valueVersion,
  })

  it('are reported with the tasks whose value has changed', async () => {
    const { hold, open, next, read } = watched()
    const [t1, t2] = [task('t1', 's1'), task('t2', 's2')]
    expect(open(...put(value('one', 1), secret('s2'), t1, t2)).renewed).toBeUndefined()
    expect(next(...put(value('two', 2))).renewed).toEqual([t1])
    expect(open(...put(value('two', 2), secret('s2'), t1, t2)).renewed).toBeUndefined()
    expect(open(...put(value('three', 3), secret('s2'), t1, t2)).renewed).toEqual([t1])
    expect([await read('t1', 's1'), hold.versions('t1')]).toEqual(['three', new Map([['s1', 3]])])
  })

  it('never decrease: an older version is refused', async () => {
    const { hold, open, next, read, zeros } = watched()
    const t1 = task('t1', 's1')
    open(...put(value('two', 2), t1))
    const refused = [{ secretId: 's1', valueVersion: 1 }]
    expect(next(...put(value('one', 1)))).toEqual({ updated: [], removed: [], refused })
    expect(open(...put(value('one', 1), t1))).toEqual({ updated: [], removed: [], refused })
    expect([await read('t1', 's1'), hold.ids(), zeros()]).toEqual(['two', ['s1'], [false]])
  })

  it('include a second valid version during a rotation, except for a task with its own value', async () => {
    const { hold, open, next, read } = watched()
    const [t1, t2] = [task('t1', 's1'), task('t2', 's1')]
    open(...put(value('one', 1), value('own', 1, 's1.t2'), t1, t2))
    expect(next(...put(value('two', 2, 's1.next'))).renewed).toEqual([t1, t2])
    expect([await read('t1', 's1'), await read('t1', 's1.next'), await read('t2', 's1')]).toEqual(['one', 'two', 'own'])
    await expect(read('t2', 's1.next')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    expect([...hold.versions('t1').keys(), ...hold.versions('t2').keys()]).toEqual(['s1', 's1.next', 's1'])
    expect(next(drop('secret', 's1.next')).renewed).toEqual([t1, t2])
  })

  it('are dropped if no task needs them, and are reported if no task ever needed them', () => {
    const { hold, open, next } = watched()
    open(...put(secret('s1'), secret('s2'), task('t1', 's1')))
    hold.release('t1')
    next(...put(value('again', 2)))
    expect([hold.ids(), hold.dropUnneeded(), hold.ids()]).toEqual([['s1', 's2'], ['s2'], []])
    expect(() => next(...put(task('t2', 's2')))).toThrowCode('ASSIGNMENT_GAP')
  })
})

describe.each(['a removal', 'a complete set'])('a hold whose value was withdrawn by %s', (way) => {
  it('takes a lower version only of a secret that was created again', async () => {
    const { open, next, read } = watched()
    const db = (valueVersion: number, createdAt: number) => ({
      ...secret('db', `${createdAt}`),
      valueVersion,
      createdAt,
    })
    open(...put(db(5, 1000), task('web', 'db')))
    if (way === 'a removal') next(drop('secret', 'db'))
    else open(...put(task('web', 'db')))
    expect(next(...put(db(1, 1000))).refused).toEqual([{ secretId: 'db', valueVersion: 1 }])
    expect(next(...put(db(1, 2000))).refused).toBeUndefined()
    expect(await read('web', 'db')).toBe('2000')
  })
})
