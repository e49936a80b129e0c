import { secretCatalogue } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { createValueIndex } from '../../../../packages/manager/src/operations/rights/known-values.ts'

function openIndex() {
  const index = createValueIndex()
  let state = secretCatalogue.initial
  const apply = (command: Parameters<typeof secretCatalogue.decide>[1]): void => {
    state = secretCatalogue.decide(state, command).reduce(secretCatalogue.evolve, state)
  }
  const create = (id: string, value: string | Buffer, name = `${id}-password`): void =>
    apply({ type: 'create', id, name, value: Buffer.from(value), labels: {}, now: 0 })
  return { apply, create, mask: (text: string, isChosen = (_id: string) => true) => index(state)(text, isChosen) }
}

const VALUE = 'p@ss "wörd"/?>>~4471'

describe('the mask of known values', () => {
  it.each([
    ['as it is', VALUE],
    ['in JSON', JSON.stringify(VALUE).slice(1, -1)],
    ['in a URL', encodeURIComponent(VALUE)],
    ['in hexadecimal', Buffer.from(VALUE).toString('hex')],
  ])('hides a value %s, without the line end of its file', (_, form) => {
    const { create, mask } = openIndex()
    create('db', `${VALUE}\r\n`)
    expect(mask(`<${form}> and <${form}>`)).toBe('<***> and <***>')
  })

  it.each([
    ['the JSON of Python', 'pässwört€/1', String.raw`p\u00e4ssw\u00f6rt\u20ac/1`],
    ['the JSON of PHP', 'pässwört€/1', String.raw`p\u00e4ssw\u00f6rt\u20ac\/1`],
    ['the JSON of Go', 'salt&<pepper>', String.raw`salt\u0026\u003cpepper\u003e`],
    ['a URL path of Python', 'a b/c!(d)~*', 'a%20b/c%21%28d%29~%2A'],
    ['a URL by RFC 3986', 'a b/c!(d)~*', 'a%20b%2Fc%21%28d%29~%2A'],
    ['a query of Python or Go', 'a b/c!(d)~*', 'a+b%2Fc%21%28d%29~%2A'],
    ['a form of a browser', 'a b/c!(d)~*', 'a+b%2Fc%21%28d%29%7E*'],
    ['upper-case hexadecimal', 'zzzzzzzz', '7A7A7A7A7A7A7A7A'],
    ['the line ends of a terminal', 'first\nsecond', 'first\r\nsecond'],
    ['the line ends of Unix', 'first\r\nsecond', 'first\nsecond'],
  ])('hides a value that is written as in %s', (_, value, form) => {
    const { create, mask } = openIndex()
    create('db', value)
    expect(mask(`<${form}>`)).toBe('<***>')
  })

  it.each(['base64', 'base64url'] as const)('hides a value at each offset of a text in %s', (encoding) => {
    const { create, mask } = openIndex()
    create('db', VALUE)
    for (const user of ['', 'a:', 'ab:', 'abc:'])
      expect(mask(Buffer.from(user + VALUE).toString(encoding))).toMatch(/^[\w+/-]{0,6}\*\*\*.?=*$/)
  })

  it('hides binary values, long values, and values that overlap', () => {
    const { create, mask } = openIndex()
    const [binary, long] = [Buffer.from('ff00fe01fd02fc03fb04fa05', 'hex'), 'line of a key\n'.repeat(500).trim()]
    create('binary', binary)
    create('long', long)
    create('left', 'abcdefghij')
    create('right', 'ghijklmnop')
    expect(mask(`${binary.toString('base64')} ${long} abcdefghijklmnop.`)).toBe('*** *** ***.')
  })

  it('leaves short values, similar texts, and the secrets that are not chosen', () => {
    const { create, mask } = openIndex()
    create('port', '8080')
    create('db', 'quince-4471')
    create('other', 'walnut-9920')
    expect(mask('8080 quince-4472 quince-4471 walnut-9920', (id) => id === 'db')).toBe(
      '8080 quince-4472 *** walnut-9920',
    )
  })

  it.each([
    ['NODE_ENV', 'production', 'production'],
    ['REGION', 'eu-central-1', 'eu-central-1'],
    ['ENDPOINT', 'https://queue.example/v2', 'https://queue.example/v2'],
    ['BUCKET', 'shop-invoice-files', 'shop-invoice-files'],
    ['DB', 'shop-invoice-files', '***'],
    ['BUCKET', 'backups-2030', 'backups-2030'],
    ['DB', 'Meadow-Spring-2040', '***'],
    ['DB_PASSWORD', 'production', '***'],
    ['DB', 'q7Hx2LwPz9RkVb3m', '***'],
  ])('decides whether %s=%s is a setting', (name, value, shown) => {
    const { create, mask } = openIndex()
    create('id', value, name)
    expect(mask(`<${value}>`)).toBe(`<${shown}>`)
  })

  it('follows updates and removals, and hides a former value while it is kept', () => {
    const { apply, create, mask } = openIndex()
    create('db', 'first-value')
    expect(mask('first-value second-value')).toBe('*** second-value')
    apply({ type: 'update', id: 'db', value: Buffer.from('second-value'), keep: 1, now: 1 })
    expect(mask('first-value second-value')).toBe('*** ***')
    apply({ type: 'remove', id: 'db' })
    expect(mask('first-value second-value')).toBe('first-value second-value')
  })

  it('hides a whole text that many values with the same start would make slow', () => {
    const { create, mask } = openIndex()
    for (let length = 8; length < 200; length += 1) create(`s${length}`, `${'a'.repeat(length)}b`)
    expect(mask('a'.repeat(60_000))).toBe('***')
  })
})
