import { spawnSync } from 'node:child_process'
import * as fc from 'fast-check'
import ini from 'ini'
import { Secret, SecretsError } from 'leastwise/secrets/parts'
import { expect, it } from 'vitest'
import { parse as parseYaml } from 'yaml'
import { codePoint } from '../../../../test/support/code-point.ts'
import { parseTemplate, type TemplateFormat } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'

type Values = Readonly<Record<string, string | Uint8Array>>

const secretsOf = (values: Values): ReadonlyMap<string, Secret> =>
  new Map(Object.entries(values).map(([name, value]) => [name, Secret.copyOf(Buffer.from(value))]))

async function rendered(text: string, format: TemplateFormat, values: Values): Promise<Buffer> {
  const file = renderTemplate(await parseTemplate(text, format), secretsOf(values))
  return file.expose((bytes) => Buffer.from(Uint8Array.from(bytes)))
}

/** Characters and words that are special in at least one format. `text` mixes them into well-formed strings. */
const nasty = fc.constantFrom(
  ...Array.from('"\'\\#;{}|$`%&:=<>!~\n\r\t \0\u0085\u2028\ufeff\uffffüß😀'),
  'null',
  '{{ b }}',
  '\\n',
  '$(id)',
)
const text = fc
  .array(fc.oneof(nasty, fc.string({ unit: codePoint, maxLength: 5 })), { minLength: 1, maxLength: 8 })
  .map((parts) => parts.join(''))
  .filter((one) => one !== '' && !/\p{Surrogate}/u.test(one))

it('a JSON or YAML template gives the parser the exact value, with or without quotes in the template', async () => {
  const json = '{"a": {{ a }}, "list": ["x{{ b }}y\\\\", {{a}}], "url": "postgres://u:{{ b | url }}@db/x"}'
  const yaml = `# it's a comment with "a quote\na: {{ a }} # and another\nlist: ["x{{ b }}y\\\\", {{a}}]\nurl: "postgres://u:{{ b | url }}@db/x"\nrest: |\n  "\n`
  await fc.assert(
    fc.property(text, text, async (a, b) => {
      const wanted = {
        a,
        list: [`x${b}y\\`, a],
        url: `postgres://u:${encodeURIComponent(b).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)}@db/x`,
      }
      expect(JSON.parse((await rendered(json, 'json', { a, b })).toString())).toEqual(wanted)
      for (const version of ['1.1', '1.2'] as const)
        expect(parseYaml((await rendered(yaml, 'yaml', { a, b })).toString(), { version })).toEqual({
          ...wanted,
          rest: '"\n',
        })
    }),
  )
})

it('an INI template gives the parser the exact value, or refuses the value', async () => {
  await fc.assert(
    fc.property(text, async (a) => {
      const read = async (line: string): Promise<unknown> => {
        try {
          return ini.parse((await rendered(`; it's "here\n[client]\n${line}\nnext=1`, 'ini', { a })).toString())
        } catch (error) {
          expect(error).toMatchObject({ code: 'TEMPLATE_VALUE_UNFIT' })
          return null
        }
      }
      const quoted = await read('a="x{{ a }}"')
      if (quoted === null) expect(a).toMatch(/[\0-\x1f\x7f-\x9f\u2028\u2029]/)
      else expect(quoted).toEqual({ client: { a: `x${a}`, next: '1' } })
      const bare = await read('a = x{{ a }}')
      if (bare !== null) expect(bare).toEqual({ client: { a: `x${a}`, next: '1' } })
      else expect(a).toMatch(/[^ -~]|["'\\;#]|^ | $/)
    }),
  )
})

it('a shell template gives the shell the exact bytes, and refuses a zero byte', async () => {
  const template = `#!/bin/sh -e
# don't "stumble over this
A={{ a }}
export B="x\${A}{{ b }}y\\"" C='{{ a }}'
printf '%s|' "$A" "$B" "$C"
`
  await fc.assert(
    fc.property(fc.uint8Array({ min: 1, minLength: 1 }), text, async (a, b) => {
      if (b.includes('\0')) {
        await expect(rendered(template, 'shell', { a, b })).rejects.toMatchObject({ code: 'TEMPLATE_VALUE_UNFIT' })
        return
      }
      const { stdout } = spawnSync('/bin/sh', { input: await rendered(template, 'shell', { a, b }), env: {} })
      expect(stdout).toEqual(Buffer.concat([a, Buffer.from('|x'), a, Buffer.from(`${b}y"|`), a, Buffer.from('|')]))
    }),
    { numRuns: 30 },
  )
})

it('a URL template gives the parser the exact value, and the format none writes bytes unchanged', async () => {
  await fc.assert(
    fc.property(text, fc.uint8Array({ minLength: 1 }), async (a, bytes) => {
      const url = new URL((await rendered('postgres://{{ a }}:{{a}}@db:5432/{{ a }}', 'url', { a })).toString())
      expect([url.username, url.password, url.pathname.slice(1)].map(decodeURIComponent)).toEqual([a, a, a])
      expect(url.host).toBe('db:5432')
      expect(await rendered('<{{ a }}>', 'none', { a: bytes })).toEqual(
        Buffer.concat([Buffer.from('<'), bytes, Buffer.from('>')]),
      )
    }),
  )
})

it('a JSON template refuses exactly the bytes that Node refuses as invalid UTF-8', async () => {
  const template = await parseTemplate('{{ a }}', 'json')
  await fc.assert(
    fc.property(
      fc.oneof(
        fc.uint8Array({ minLength: 1, maxLength: 6 }),
        fc
          .array(fc.constantFrom(0xc0, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf), {
            minLength: 1,
            maxLength: 4,
          })
          .map((list) => Uint8Array.from(list)),
      ),
      (bytes) => {
        const isText = ((): boolean => {
          try {
            new TextDecoder('utf-8', { fatal: true }).decode(bytes)
            return true
          } catch {
            return false
          }
        })()
        const render = (): unknown => renderTemplate(template, secretsOf({ a: bytes }))
        if (isText) render()
        else expect(render).toThrow(expect.objectContaining({ code: 'TEMPLATE_VALUE_UNFIT' }))
      },
    ),
    { numRuns: 2000 },
  )
})

it('any template text is refused with a code, or no value can change the structure of its file', async () => {
  const pieces = fc.constantFrom(
    '{{ a }}',
    '{{a|url}}',
    '{{',
    '}}',
    '"',
    "'",
    '\\',
    '$',
    '`',
    '#',
    ' ',
    '\n',
    'a: ',
    '- ',
    'a=',
    '[',
    ']',
    '{',
    '}',
    ',',
    '|',
    '>',
    '&x ',
    '*x',
    ':',
    ';',
    '<<',
    '(',
    ')',
    'x',
  )
  const format = fc.constantFrom<TemplateFormat>('ini', 'json', 'shell', 'yaml')
  const readers: Readonly<Record<string, (file: string) => unknown>> = {
    ini: (file) => ini.parse(file),
    json: (file) => JSON.parse(file) as unknown,
    yaml: (file) => parseYaml(file, { logLevel: 'silent' }) as unknown,
  }
  /** Returns the parsed file as JSON, with the value and its URL form replaced by `V`. */
  const shape = (read: unknown, value: string): string =>
    JSON.stringify(read)
      .replaceAll(JSON.stringify(encodeURIComponent(value)).slice(1, -1), 'V')
      .replaceAll(JSON.stringify(value).slice(1, -1), 'V')
  await fc.assert(
    fc.property(
      fc.array(pieces, { maxLength: 12 }).map((parts) => parts.join('')),
      format,
      async (given, kind) => {
        const [plain, odd] = await Promise.all(
          ['QQ', 'Q" Q'].map(async (a) => {
            try {
              return { a, file: (await rendered(given, kind, { a })).toString() }
            } catch (error) {
              expect(error).toBeInstanceOf(SecretsError)
              return null
            }
          }),
        )
        const read = readers[kind]
        if (plain == null || odd == null || read === undefined) return
        const seen = ((): unknown => {
          try {
            return { read: read(plain.file) }
          } catch {
            return null
          }
        })()
        // The plain file may fail to parse: a template can have several YAML documents, and this parser takes one.
        if (seen !== null) expect(shape({ read: read(odd.file) }, odd.a)).toBe(shape(seen, plain.a))
      },
    ),
    { numRuns: 1000 },
  )
})
