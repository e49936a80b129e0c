import { isZoneName } from '@leastwise/base'
import { describe, expect, it } from 'vitest'
import { checkOption, OPTION_TYPES } from '../../packages/contract/src/system/option-checks.ts'

const isZone = (value: unknown): boolean => typeof value === 'string' && isZoneName(value)
const TYPES = {
  ...OPTION_TYPES,
  'a zone': isZone,
  zones: (value: unknown): boolean => Array.isArray(value) && value.every(isZone),
  'zones by names': (value: unknown): boolean => OPTION_TYPES['an object'](value) && Object.values(value).every(isZone),
}

describe('the message for a wrong value of the right type', () => {
  it.each<[keyof typeof TYPES, unknown, string]>([
    ['a zone', 'Pay', 'another string'],
    ['a zone', 'pay\r\n', 'a string with white space at its start or end'],
    ['a zone', '', 'an empty string'],
    ['a zone', 7, 'a number'],
    ['a whole number', '7', 'a string'],
    ['a whole number', 2 ** 60, 'too large a number'],
    ['zones', ['pay', 'Web'], 'a list in which item 2 is another string'],
    ['zones', 'Pay', 'a string'],
    ['zones by names', { shop: 'Pay' }, 'an object in which "shop" is another string'],
    ['an unlock key or a pair of keys', ['a', undefined], 'a list in which item 2 is undefined'],
    ['an unlock key or a pair of keys', ['a', 'b', 'c'], 'a list of 3 items'],
  ])('says for %s and %j that it is %s', (wanted, value, found) => {
    expect(() => checkOption('call', 'it', value, wanted, TYPES)).toThrow(
      new TypeError(`call: it is ${found}; give ${wanted}`),
    )
  })

  it('refuses a very long string with few checks', () => {
    let checks = 0
    const path = (value: unknown): boolean => (checks += 1) > 0 && OPTION_TYPES['the path of a directory'](value)
    expect(() => checkOption('call', 'it', `${'x'.repeat(1e6)}\0`, 'path', { path })).toThrow('another string')
    expect(checks).toBeLessThan(40)
  })
})
