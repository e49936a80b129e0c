import { Secret } from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import {
  MAX_PLACES,
  parseTemplate,
  type TemplateFormat,
} from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'
import { readTemplates } from '../../../packages/contract/src/secrets/templates/templated-files.ts'

const secret = (value: string): ReadonlyMap<string, Secret> => new Map([['a', Secret.copyOf(Buffer.from(value))]])

describe('a template', () => {
  it.each([
    ['A=1\nURL="{{ a }}"/${DB}', 1],
    ['A=1\nURL="{{ a }}";', 1],
    ['A=1\nURL="{{ a }}"\f;', 1],
    ['A=1\nURL="{{ a }}"\u00a0;', 1],
    ["A=1\nURL='{{ a }}';", 1],
    ['A=1\nURL="$HOST/{{ a }}" x', 1],
    ['A="x";\nURL="$HOST/{{ a }}" # a comment\r\n', 0],
    ['URL="{{ a }}"/db', 0],
  ])('in the format env with the text %j warns %i times of text after a closing quote', async (text, count) => {
    const warnings: string[] = []
    renderTemplate(await parseTemplate(text, 'env'), secret('maple'), (message) => warnings.push(message))
    expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/^in line 2, .* text after its closing quote/)))
  })

  it.each<readonly [TemplateFormat, string, string, number]>([
    ['env', 'A=1\nexprot B="{{ a }}"', 'x\nADMIN=1', 1],
    ['env', 'database:\nB="{{ a }}"', 'x\nADMIN=1', 1],
    ['env', '# database:\nB="{{ a }}"', 'x\nADMIN=1', 0],
    ['env', 'A=1\nexport B="b" C={{ a }}', 'x\rADMIN=1', 1],
    ['env', 'A=1\nexprot B="{{ a }}"', 'x ADMIN=1', 0],
    ['env', 'A=1\nexprot B="{{ a | url }}"', 'x\nADMIN=1', 0],
    ['env', 'set -a\nB="{{ a }}"', 'x\nADMIN=1', 0],
    ['shell', 'A=1\nexport B="b" C={{ a }}{{ a }}', 'x\nADMIN=1', 0],
  ])(
    'in the format %s with the text %j and the value %j warns %i times of a line that dotenv reads as a variable',
    async (format, text, value, count) => {
      // A worker marks each placeholder of a file that a shell may read.
      const parts = (await parseTemplate(text, format)).map((part) =>
        typeof part === 'string' ? part : { ...part, orShell: true as const },
      )
      const warnings: string[] = []
      renderTemplate(parts, secret(value), (message) => warnings.push(message))
      expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/^in line 2, .* as another variable/)))
    },
  )

  // Each takes over 3 seconds if the time grows with the square of the length, and else a few milliseconds.
  it.each<readonly [TemplateFormat, string, string]>([
    ['none', 'spaces in an open placeholder', `{{ a${' '.repeat(65_000)}"`],
    ['json', 'escaped quotes in an open string', `"${'\\"'.repeat(32_500)}`],
    ['yaml', 'empty lines behind a misplaced quote', `a: |\n  x\n}}'${'\n'.repeat(65_000)}'x`],
    ['ini', 'spaces before a carriage return', `a=${' '.repeat(65_000)}x\r{{ a }}`],
  ])('in the format %s with 65,000 bytes of %s is refused quickly', async (format, _what, text) => {
    const before = process.cpuUsage()
    await expect(parseTemplate(text, format)).rejects.toThrowCode('TEMPLATE_INVALID')
    expect(process.cpuUsage(before).user).toBeLessThan(1_500_000)
  })

  it('in the format yaml may have a key once in each of two maps', async () => {
    expect(await parseTemplate('a: { k: 1 }\nb: [k: 1, k: {{ a }}]\n1: x\n"1": y', 'yaml')).toHaveLength(3)
  })

  it.each<readonly [TemplateFormat, string, RegExp]>([
    ['yaml', 'a: {{ a }}\n"a": 2', /not valid YAML/],
    ['yaml', 'a: [{ k: 1, k: {{ a }} }]', /not valid YAML/],
    ['json', '{"a": {{ a }},}', /not valid JSON/],
    ['json', '{"a": "\\{{ a }}"}', /not valid JSON/],
    ['json', '[-{{ a }}]', /not valid JSON/],
    ['configparser', '[a:{{ a }}]', /name of a section/],
    ['configparser', 'a = "{{ a }}"', /keeps quotes/],
    ['configparser', 'a = 5%{{ a }}', /percent/],
    ['json', '// {{ a }}\n{}', /not valid JSON/],
    ['yaml', 'a: [1', /not valid YAML/],
    ['yaml', 'b: 1\na: user:{{ a }}', /line 2: .*double quotes/],
    ['yaml', "a: '{{ a }}'", /line 1: single quotes/],
    ['yaml', 'a: |\n  {{ a }}', /line 2: a block/],
    ['yaml', '# {{ a }}', /comment/],
    ['yaml', '{{ a }}: 1', /key/],
    ['ini', '; was {{ a }}', /comment/],
    ['ini', '[{{ a }}]', /after it/],
    ['ini', 'a="x" {{ a }}', /one pair/],
    ['shell', 'A=$(id {{ a }})', /command/],
    ['shell', "A='x\nB={{ a }}", /open quote/],
    ['shell', 'cat <<E\n{{ a }}\nE', /here-document/],
    ['shell', 'A=${{ a }}', /dollar/],
    ['shell', 'A="$B${{ a }}"', /dollar/],
    ['shell', 'A=\\{{ a }}', /backslash/],
    ['shell', 'true # {{ a }}', /comment/],
    ['none', 'x\n{{ a', /line 2: write/],
    ['none', '{{ a | sh }}', /write/],
    ['none', '', /1 to 65536 bytes/],
  ])('in the format %s with the text %j is refused', async (format, text, why) => {
    const refused = { code: 'TEMPLATE_INVALID', message: expect.stringMatching(why) as unknown }
    await expect(parseTemplate(text, format)).rejects.toMatchObject(refused)
  })

  it('is refused if it is too deeply nested, too large, or has too many placeholders', async () => {
    for (const [format, text, why] of [
      ['yaml', '['.repeat(60_000), /not valid YAML/],
      ['none', 'ä'.repeat(33_000), /1 to 65536 bytes/],
      ['none', '{{ a }}'.repeat(MAX_PLACES + 1), /more than 256/],
    ] as const)
      await expect(parseTemplate(text, format)).rejects.toThrow(why)
  })

  it('writes two literal braces for their quoted form', async () => {
    const file = renderTemplate(await parseTemplate('{{ "{{" }} .Name }} {{a}}', 'none'), secret('x'))
    expect(file.expose((bytes) => Buffer.from(bytes).toString())).toBe('{{ .Name }} x')
  })

  it('is refused if the rendered file would exceed the maximum size of a secret', async () => {
    const bomb = await parseTemplate('{{ a }}'.repeat(MAX_PLACES), 'url')
    const unfit = { code: 'TEMPLATE_VALUE_UNFIT', message: expect.stringContaining('511999 bytes') as unknown }
    expect(() => renderTemplate(bomb, secret('%'.repeat(511_999)))).toThrow(expect.objectContaining(unfit))
  })

  it.each([4094, 4095, 4096, 511_997])('renders a value of %i bytes with the text around it', async (length) => {
    const value = 'v'.repeat(length)
    const file = renderTemplate(await parseTemplate('a{{ a }}z', 'url'), secret(value))
    expect(file.expose((bytes) => Buffer.from(bytes).toString())).toBe(`a${value}z`)
  })

  it('names the secret whose value its format cannot hold', async () => {
    const template = await parseTemplate('password={{ a }}', 'ini')
    for (const [value, why] of [
      ['pass\n', /the file a has a line break.*printf/],
      ['pa#ss', /the file a has a character .* double quotes/],
    ] as const)
      expect(() => renderTemplate(template, secret(value))).toThrow(why)
  })

  it.each(['', '[]x', '7', 'null', '{"a":1}', '{"a":[1]}', '{"a":[{"file":"a","as":"toString"}]}'])(
    'that was sent as the JSON %j is not used',
    (json) => {
      if (json === '7') expect(readTemplates(json).size).toBe(0)
      else expect(() => readTemplates(json)).toThrow(expect.objectContaining({ code: 'TEMPLATE_INVALID' }))
    },
  )
})

it('the format ini writes a percent sign as it is, and warns without quoting the value', async () => {
  const warnings: string[] = []
  const template = await parseTemplate('[program:{{ a }}]\nurl = db://shop:{{ a | url }}@db', 'ini')
  using file = renderTemplate(template, secret('a@b'), (message) => warnings.push(message))
  expect(file.expose((bytes) => Buffer.from(bytes).toString())).toBe('[program:a@b]\nurl = db://shop:a%40b@db')
  expect(warnings).toEqual([expect.stringMatching(/^in line 2, the secret for the file a has a percent sign/)])
})
