import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import dotenv from 'dotenv'
import * as fc from 'fast-check'
import { Secret, type Template } from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { parse as parseYaml } from 'yaml'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { parseTemplate, type TemplateFormat } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'

const AWKWARD = [
  ...Array.from('"\'\\#;{}|$`%&:=<>!~*[]()\n\r\t \u0085\u00a0\u2028\ufeffü😀'),
  '\\n',
  '$(id)',
  '%%',
  '%(x)s',
]
const value = fc
  .array(fc.constantFrom(...AWKWARD, 'a', 'Maple42', 'null', 'export ', '\nNEXT=2\n'), { minLength: 1, maxLength: 4 })
  .map((parts) => parts.join(''))
const VALUES = [
  ...AWKWARD.flatMap((one) => [one, `a${one}b`]),
  'Maple42',
  ...(await fc.sample(value, { seed: 20, numRuns: 80 })),
]

const urlForm = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)

function render(template: Template, p: string): string {
  const file = renderTemplate(template, new Map([['p', Secret.copyOf(Buffer.from(p))]]))
  return file.expose((bytes) => Buffer.from(bytes).toString())
}

/** Renders a template with each test value. Returns the files and the refused values. Each error must name the line. */
async function filesFor(text: string, format: TemplateFormat, line: number) {
  const template = await parseTemplate(text, format)
  const refused: string[] = []
  const files = VALUES.flatMap((p) => {
    try {
      return [{ p, file: render(template, p) }]
    } catch (error) {
      expect(error).toMatchObject({
        code: 'TEMPLATE_VALUE_UNFIT',
        message: expect.stringContaining(`line ${line},`) as unknown,
      })
      refused.push(p)
      return []
    }
  })
  expect(refused).not.toContain('Maple42')
  return { files, refused }
}

/** Returns the variables V and NEXT as a shell reads them from each file. One shell evaluates all files. */
function readByShell(files: readonly string[], shell = 'sh'): readonly string[] {
  const script = 'for file do unset V NEXT; eval "$file"; printf "%s|%s\\0" "$V" "$NEXT"; done'
  const { stdout, stderr } = spawnSync(shell, ['-c', script, shell, ...files], { encoding: 'utf8' })
  expect(stderr).toBe('')
  return stdout.split('\0').slice(0, -1)
}

const canRun = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status === 0

function readByPython(expression: string, files: readonly string[]): unknown {
  const script = `import configparser, json, sys
def ini(text):
    parser = configparser.ConfigParser()
    parser.read_string(text)
    return dict(parser['s'])
print(json.dumps([${expression} for text in json.load(sys.stdin)]))`
  const { stdout, stderr } = spawnSync('python3', ['-X', 'utf8', '-c', script], {
    input: JSON.stringify(files),
    encoding: 'utf8',
  })
  expect(stderr).toBe('')
  return JSON.parse(stdout)
}

describe('a .env template', () => {
  const fitsNoQuotes = (text: string): boolean => text.includes('\r') || (text.includes("'") && /["$\\`]/.test(text))

  it.each<readonly [string, (p: string) => string]>([
    ['V={{ p }}', (p) => p],
    ['V="{{ p }}"', (p) => p],
    ["V='{{ p }}'", (p) => p],
    ['\texport  V = {{ p }} # it\'s "a" comment', (p) => p],
    ['V="{{ p }}"\r', (p) => p],
    ['V=a{{ p }}b{{ p }}', (p) => `a${p}b${p}`],
    ['V="it\'s {{ p }} #1"', (p) => `it's ${p} #1`],
    ['V=\'say "{{ p }}\nagain"\'', (p) => `say "${p}\nagain"`],
    ['V=\'a\'{{ p }}"\\"b"', (p) => `a${p}"b`],
    ['V=db://shop:{{ p | url }}@db/shop?a=1&b=2', (p) => `db://shop:${urlForm(p)}@db/shop?a=1&b=2`],
    ['V="db://shop:{{ p | url }}@db"', (p) => `db://shop:${urlForm(p)}@db`],
  ])('with %j gives Node, dotenv and a shell the exact value, or refuses it', async (line, wanted) => {
    const { files, refused } = await filesFor(`  # it's first\nEMPTY= \n  \n${line}\nNEXT='#1'\n`, 'env', 4)
    expect(refused).toEqual(VALUES.filter((p) => fitsNoQuotes(wanted(p))))
    for (const { p, file } of files)
      for (const read of [parseEnv(file), dotenv.parse(file), dotenv.parse(file, { fast: true })])
        expect({ ...read }, file).toEqual({ EMPTY: '', V: wanted(p), NEXT: '#1' })
    expect(readByShell(files.map(({ file }) => file))).toEqual(files.map(({ p }) => `${wanted(p)}|#1`))
  })

  it.each<readonly [string, (p: string) => string]>([
    ['V=host=db password={{ p }}', (p) => `host=db password=${p}`],
    ['V=Server=db;Password={{ p }};', (p) => `Server=db;Password=${p};`],
    ['V={"password":"{{ p }}"}', (p) => `{"password":"${p}"}`],
    ['V="a\\n{{ p }}"', (p) => `a\n${p}`],
    ['V={{ p }}#comment', (p) => p],
  ])('with %j, which a shell reads differently, gives Node and dotenv a plain value', async (line, wanted) => {
    const { files } = await filesFor(`${line}\nNEXT=1`, 'env', 1)
    for (const { p, file } of files)
      for (const read of [parseEnv(file), dotenv.parse(file)]) expect({ ...read }).toEqual({ V: wanted(p), NEXT: '1' })
  })

  it.each<readonly [string, (p: string) => string]>([
    ['set -a\nV={{ p }}', (p) => p],
    ['#!/bin/sh\nexport V="{{ p }}"', (p) => p],
    ['set -a\nA=a\nV="$A:{{ p }}"', (p) => `a:${p}`],
    ['set -a\nA=a\nV=$A{{ p }}', (p) => `a${p}`],
    ['A=a\nV="$A":{{ p }}', (p) => `a:${p}`],
    ['export A="a" V={{ p }}', (p) => p],
    ['V={{ p }}; export V', (p) => p],
    ['if true; then\n  V={{ p }}\nfi', (p) => p],
  ])('with the shell syntax %j gives a shell every value', async (text, wanted) => {
    const { files, refused } = await filesFor(`${text}\nNEXT=1`, 'env', 0)
    expect(refused).toEqual([])
    expect(readByShell(files.map(({ file }) => file))).toEqual(files.map(({ p }) => `${wanted(p)}|1`))
  })

  it.each(['V="u:{{ p }}@${HOST}"', 'V=u:{{ p }}@${HOST}', 'V=u:{{ p }}@${HOST} # a comment'])(
    'with the variable in %j gives each reader the exact value, or refuses it',
    async (line) => {
      const { files, refused } = await filesFor(`HOST=db\n${line}\nNEXT=1`, 'env', 2)
      expect(refused).toEqual(VALUES.filter((p) => /["$\\`\r]/.test(p)))
      for (const { p, file } of files)
        for (const read of [parseEnv(file), dotenv.parse(file)])
          expect({ ...read }, file).toEqual({ HOST: 'db', V: `u:${p}@\${HOST}`, NEXT: '1' })
      expect(readByShell(files.map(({ file }) => file))).toEqual(files.map(({ p }) => `u:${p}@db|1`))
    },
  )

  it.each([
    ["Bob's shop", '1'],
    ["Bob's shop", "Al's"],
    ['5" disk', 'a`b'],
  ])('with the bare values %j and %j in other lines gives each reader the exact value', async (first, next) => {
    const { files } = await filesFor(`NAME=${first} # a comment\nV={{ p }}\nNEXT=${next}\n`, 'env', 2)
    for (const { p, file } of files)
      for (const read of [parseEnv(file), dotenv.parse(file)])
        expect({ ...read }, file).toEqual({ NAME: first, V: p, NEXT: next })
    expect(readByShell(files.map(({ file }) => file))).toEqual(files.map(({ p }) => `${p}|${next}`))
  })

  it.each(["A=Bob's $5", 'A=$(id)', 'A=$B{{ p }}'])(
    'names the line of %j, and not that of a later secret',
    async (line) => {
      await expect(parseTemplate(`# first\n${line}\nV={{ p }}\nB='b'`, 'env')).rejects.toThrow(/line 2: /)
    },
  )

  it('never lets a value change other variables for Node and dotenv, whatever text surrounds it', async () => {
    const piece = fc.constantFrom('{{ p }}', '{{ p }}', '"', "'", '\\', '#', ' ', 'x', '=', ';', '\nB=', '\nC="c"')
    const line = fc.array(piece, { maxLength: 6 }).map((pieces) => `A=${pieces.join('')}\nNEXT=1`)
    await fc.assert(
      fc.property(line, async (text) => {
        const template = await parseTemplate(text, 'env').catch(() => null)
        if (template === null || template.some((part) => typeof part !== 'string' && part.orShell === true)) return
        for (const odd of ['Q" #\nX=Q', "Q' #\nX=Q"]) {
          const files = [odd, 'PLAIN'].flatMap((p) => {
            try {
              return [render(template, p)]
            } catch {
              return []
            }
          })
          if (files.length < 2) continue
          for (const read of [parseEnv, dotenv.parse]) {
            const [withOdd = '', withPlain] = files.map((file) => JSON.stringify(read(file)))
            expect(withOdd.replaceAll(JSON.stringify(odd).slice(1, -1), 'PLAIN'), text).toBe(withPlain)
          }
        }
      }),
      { numRuns: 200 },
    )
  })

  it('is read by node --env-file', async () => {
    const { files } = await filesFor('V="{{ p }}"\n', 'env', 1)
    const path = join(tempDir(), '.env')
    writeFileSync(path, files.map(({ file }, at) => `N${at}${file}`).join(''))
    const { stdout } = spawnSync(process.execPath, [`--env-file=${path}`, '-p', 'JSON.stringify(process.env)'], {
      env: {},
    })
    expect(JSON.parse(stdout.toString())).toEqual(Object.fromEntries(files.map(({ p }, at) => [`N${at}V`, p])))
  })

  it.each(['{{ p }}', '{{ p }}=1', 'V=1 # {{ p }}', 'V=a#{{ p }}', 'V="a" {{ p }}', 'V=`{{ p }}`', 'V=\\{{ p }}'])(
    'with %j is refused with its line',
    async (line) => {
      await expect(parseTemplate(`A=1\n${line}\n`, 'env')).rejects.toThrow(/line 2: /)
    },
  )
})

describe("Python's configparser", requires('python3'), () => {
  it.each<readonly [TemplateFormat, string, (p: string) => string]>(
    (['ini', 'configparser'] as const).flatMap((format) => [
      [format, 'v = {{ p }}', (p: string) => p] as const,
      [format, 'v: a {{ p }} b', (p: string) => `a ${p} b`] as const,
      [format, 'v=db://shop:{{ p | url }}@db', (p: string) => `db://shop:${urlForm(p)}@db`] as const,
    ]),
  )(
    'gets the exact value from the format %s with %j, unless it has a percent sign in ini or is refused',
    async (format, line, wanted) => {
      const { files: all, refused } = await filesFor(`[s]\n${line}\nnext = 1\n`, format, 2)
      const files = all.filter(({ file }) => format !== 'ini' || !file.includes('%'))
      const read = readByPython(
        'ini(text)',
        files.map(({ file }) => file),
      )
      expect(read).toEqual(files.map(({ p }) => ({ v: wanted(p), next: '1' })))
      if (format === 'configparser') expect(refused.filter((p) => !/^\s|\s$|[\n\r\t\u0085\u2028]/.test(p))).toEqual([])
    },
  )
})

it.skipIf(!canRun('my_print_defaults', '--version'))(
  'MySQL gets the exact value from the format cnf, or it is refused',
  async () => {
    for (const line of ['v={{ p }}', 'v = "{{ p }}"']) {
      const { files, refused } = await filesFor(`${line}\n`, 'cnf', 1)
      expect(refused).not.toContain('a%b')
      const path = join(tempDir(), 'my.cnf')
      writeFileSync(path, `[s]\n${files.map(({ file }) => file).join('')}`)
      const { stdout } = spawnSync('my_print_defaults', [`--defaults-file=${path}`, 's'], { encoding: 'utf8' })
      expect(stdout.split('\n').slice(0, -1)).toEqual(files.map(({ p }) => `--v=${p}`))
    }
  },
)

it('readers of YAML and JSON get the exact value, also next to a line break of the template', async () => {
  const yaml = await filesFor('a: {{ p }}\nb: "x\n  {{ p }}\n  y"\nc: [{{ p }}]', 'yaml', 0)
  const json = await filesFor('{"a": {{ p }}, "b": "x {{ p }} y", "c": [{{ p }}]}', 'json', 0)
  const wanted = VALUES.map((p) => ({ a: p, b: `x ${p} y`, c: [p] }))
  const [yamlFiles = [], jsonFiles = []] = [yaml, json].map(({ files }) => files.map(({ file }) => file))
  expect(yamlFiles.map((file) => parseYaml(file) as unknown)).toEqual(wanted)
  expect(jsonFiles.map((file) => JSON.parse(file) as unknown)).toEqual(wanted)
  if (!canRun('python3', '-c', 'import yaml')) return
  expect(readByPython("__import__('yaml').safe_load(text)", yamlFiles)).toEqual(wanted)
  expect(readByPython('json.loads(text)', jsonFiles)).toEqual(wanted)
})
