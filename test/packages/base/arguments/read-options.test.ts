import { afterEach, describe, expect, it } from 'vitest'
import { readOptions } from '../../../../packages/base/src/arguments/read-options.ts'
import { limit, optional, STRING, WHOLE_NUMBER } from '../../../../packages/base/src/arguments/rules.ts'

const RULES = { name: STRING, count: optional(WHOLE_NUMBER), zone: limit(STRING) }
interface Options {
  name: string
  count?: number
  zone?: string
}
const read = (options: unknown) => readOptions('call', options as Options, RULES, ['now'])

describe('readOptions', () => {
  afterEach(() => {
    Reflect.deleteProperty(Object.prototype, 'zone')
    Reflect.deleteProperty(Object.prototype, 'isAdmin')
  })

  it('returns a copy that a later change does not reach', () => {
    const given = { name: 'a', count: 1, now: 5 }
    const options = read(given)
    given.name = 'b'
    expect({ ...options }).toEqual({ name: 'a', count: 1, now: 5 })
  })

  it.each([
    [{ name: 'a', zones: ['b'] }, 'call has no option "zones"; it has name, count, zone'],
    [{ name: 'a', zones: undefined }, 'call has no option "zones"'],
    [Object.create({ name: 'a', zones: ['b'] }), 'call has no option "zones"'],
    [{}, 'call: name must be a string, but is undefined'],
    [{ name: 'a', count: '1\n' }, 'count must be a whole number, but is a string with white space at its start or end'],
    [{ name: 'a', zone: undefined }, 'call: zone must be omitted or a string, but is undefined'],
    [Object.create({ name: 'a', zone: undefined }), 'call: zone must be omitted or a string, but is undefined'],
    [Promise.resolve({ name: 'a' }), 'call: the options must be an object, but is a Promise; await it'],
    [['a'], 'call: the options must be an object, but is an array'],
    [null, 'call: the options must be an object, but is null'],
  ])('refuses wrong options, case %#', (given, message) => {
    expect(() => read(given)).toThrow(TypeError)
    expect(() => read(given)).toThrow(message)
  })

  it('accepts an omitted limit, and an optional value that is undefined', () => {
    expect(Object.keys(read({ name: 'a', count: undefined }))).toEqual(['name', 'count'])
  })

  it('takes the options that a class or another object supplies', () => {
    class Settings {
      name = 'a'
      get zone() {
        return this.name.repeat(2)
      }
    }
    expect(read(new Settings()).zone).toBe('aa')
    expect(read(Object.create({ name: 'a' })).name).toBe('a')
  })

  it('reads a getter once, so the value that it checks is the value that it returns', () => {
    const names = ['a', 7]
    const given = {
      get name() {
        return names.shift()
      },
    }
    expect(read(given).name).toBe('a')
  })

  it('ignores what each object inherits from a polluted Object.prototype', () => {
    Object.assign(Object.prototype, { zone: 'pay', isAdmin: true })
    const { zone, isAdmin } = read({ name: 'a' }) as Options & { isAdmin?: boolean }
    const own = read({ name: 'a', zone: 'pay' }).zone
    expect([zone, isAdmin, own]).toEqual([undefined, undefined, 'pay'])
  })
})
