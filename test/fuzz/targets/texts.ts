import { deepStrictEqual, ok } from 'node:assert'
import { isIP } from 'node:net'
import { parse as parseEnv } from 'dotenv'
import { parse as parseYaml } from 'yaml'
import { parseImage, taggedName } from '../../../blocks/trust/src/admit/image-reference.ts'
import {
  parseTemplate,
  type TemplateFormat,
} from '../../../manager/packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../manager/packages/contract/src/secrets/templates/template.ts'
import { decodeBase36, encodeBase36 } from '../../../packages/base/src/encoding/base36.ts'
import { decodeBase64, decodeUnpaddedBase64 } from '../../../packages/base/src/encoding/base64.ts'
import { parseIpAddress } from '../../../packages/identity/src/address/parse.ts'
import { formatSpiffeBundle, parseSpiffeBundle } from '../../../packages/identity/src/federation/bundle.ts'
import { openSigner } from '../../../packages/identity/src/node/signer.ts'
import { parseSpiffeId } from '../../../packages/identity/src/spiffe/spiffe-id.ts'
import { Secret } from '../../../packages/secrets/src/secret.ts'
import type { Template } from '../../../packages/secrets/src/templates/placeholder.ts'
import * as codecs from '../../../packages/secrets/src/wire/codecs.ts'
import { createJoinToken, parseJoinToken } from '../../../packages/tokens/src/join-token.ts'
import { createUnlockKey, formatUnlockKey, parseUnlockKey } from '../../../packages/tokens/src/unlock-key.ts'
import { CA, CN, forgeName } from '../../packages/identity/support/forge.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { certify, P256_PRIVATE_KEY, ROOT } from '../pki.ts'
import { attempt, isRefusal, readVector, type Targets } from '../target.ts'

/** Each reader of a short text gets every input. It refuses with `null` or a coded error. */
const SHORT_TEXTS: readonly ((text: string) => unknown)[] = [
  (text) => {
    const { token } = parseJoinToken(text)
    ok(parseJoinToken(token).token === token, 'a token changes when it is read again')
    return token
  },
  (text) => {
    const key = formatUnlockKey(parseUnlockKey(text))
    ok(text.includes(key), 'an unlock key has two forms')
    return key
  },
  (text) => {
    const bytes = decodeBase36(text, 16)
    ok(bytes === null || encodeBase36(bytes, 25).endsWith(text.slice(-25)), 'base 36 has two forms')
    return bytes
  },
  (text) => {
    const [padded, unpadded] = [decodeBase64(text), decodeUnpaddedBase64(text)]
    ok(padded === null || Buffer.from(padded).toString('base64') === text, 'base64 has two forms')
    ok(
      unpadded === null || Buffer.from(unpadded).toString('base64').replaceAll('=', '') === text,
      'base64 has two forms',
    )
    return padded
  },
  (text) => {
    const address = parseIpAddress(text)
    ok((address?.version ?? 0) === isIP(text) || text.includes('%'), 'node:net reads another address')
    return address
  },
  (text) => {
    const id = parseSpiffeId(text)
    ok(attempt(() => new URL(id).href) === id || id.includes('xn--'), 'URL reads another SPIFFE ID')
    return id
  },
  (text) => {
    const image = parseImage(text)
    const again = image === null ? null : parseImage(taggedName(image))
    ok(again === null || again.name === image?.name, 'the name of an image changes when it is read again')
    return image
  },
]

const TEMPLATES: readonly (readonly [TemplateFormat, string, ((file: string) => unknown)?])[] = [
  ['json', '{"a":"x{{ p }}y","b":[{{ p }}, 1]}', JSON.parse],
  [
    'yaml',
    'a: {{ p }}\nb: "x {{ p }}"\nc:\n  - \'{{ p }}\'\n  - k: |\n      text\n# c\nd: { e: {{ p }} }\n',
    (file): unknown => parseYaml(file, { logLevel: 'error', stringKeys: true }),
  ],
  ['env', 'A={{ p }}\nexport B="x{{ p }}" # c\nC=\'{{ p }}\'\nD="a\nb"\nE=1\n', parseEnv],
  ['ini', '[s]\na = {{ p }}\nb="x{{ p }}"\n; c\n'],
  ['cnf', '[s]\na = {{ p }}\n# c\n'],
  ['configparser', '[s]\na: %%{{ p }}\n'],
  ['shell', 'A={{ p }}\nB="$X {{ p }}" C=\'{{ p }}\' # d\n'],
  ['url', 'pg://u:{{ p }}@h {{ "{{" }}'],
  ['none', '{{ p | url }} {{ p | json }}'],
]
const PLAIN_VALUE = 'Qq7Qq'
const HARD_VALUES = ['a"b\\c: #d', "e'f\nX=1", 'n g']

/** Returns the file, or `undefined` after a refusal or a warning that some readers get another value. */
function render(template: Template, value: string): string | undefined {
  const warnings: string[] = []
  try {
    const file = renderTemplate(template, new Map([['p', Secret.copyOf(Buffer.from(value))]]), (text) =>
      warnings.push(text),
    )
    return warnings.length > 0 ? undefined : file.expose((bytes) => Buffer.from(bytes).toString())
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/** What a reader should find in a file with `value`, given what it finds with the plain value. */
function withValue(read: unknown, value: string): unknown {
  if (typeof read === 'string') return read.replaceAll(PLAIN_VALUE, () => value)
  if (Array.isArray(read)) return read.map((item) => withValue(item, value))
  if (read?.constructor !== Object) return read
  return Object.fromEntries(Object.entries(read).map((entry) => withValue(entry, value) as [string, unknown]))
}

export const textTargets: Targets = {
  'short-texts': () => {
    const random = seededRandom(1)
    return {
      files: /^base\/src\/(encoding\/base(36|64)|.*-text)|address\/parse|spiffe-id|image-reference/,
      seeds: [
        createJoinToken({ trustDigest: random.bytes(32), random }).token,
        formatUnlockKey(createUnlockKey(random)),
        ...['0az9', 'YWJjZA==', '1.2.3.4', 'fe80::1:2.3.4.5', '1:2:3:4:5:6:7:8', 'spiffe://a.b/c/d'],
        ...[`[::1]:5000/a/b:c@sha256:${'a'.repeat(64)}`, 'Docker.io:443/nginx:1'],
      ],
      inputs: 6000,
      maxBytes: 3000,
      run: (input) => {
        const results = SHORT_TEXTS.map((read) => {
          try {
            return read(input.toString())
          } catch (error) {
            if (isRefusal(error)) return null
            throw error
          }
        })
        return results.some((result) => result !== null)
      },
    }
  },

  'spiffe-bundle': async () => {
    const { certificate } = await certify(forgeName([CN, 'a']), openSigner(P256_PRIVATE_KEY), CA, ROOT)
    return {
      files: /^identity\/src\/extras\/spiffe\/bundle/,
      seeds: [formatSpiffeBundle({ sequence: 5n, refreshHintMs: 60_000, roots: [certificate] })],
      inputs: 3000,
      run: (input) => {
        const bundle = parseSpiffeBundle(input)
        const { keys } = JSON.parse(new TextDecoder().decode(input)) as { keys: readonly { x5c?: unknown[] }[] }
        const listed = keys.map(({ x5c }) => x5c?.[0])
        for (const { der } of bundle.roots)
          ok(listed.includes(Buffer.from(der).toString('base64')), 'JSON.parse reads other roots')
        return true
      },
    }
  },

  // The first byte chooses the format.
  templates: () => ({
    files: /^secrets\/src\/extras\/templates\/(?!templated)/,
    seeds: TEMPLATES.map(([, text], at) => `${String.fromCharCode(at)}${text}`),
    words: ['{{ p }}', '\n', '\r', '\t', ': ', '- ', '&a ', '*a', '!!str ', '`', '$'],
    inputs: 1500,
    maxBytes: 65_537,
    run: async (input) => {
      const [format, , read] = TEMPLATES[(input[0] ?? 0) % TEMPLATES.length]!
      const text = input.toString('utf8', 1)
      const template = await parseTemplate(text, format)
      const plain = render(template, PLAIN_VALUE)
      if (plain === undefined) return false
      // A filter chooses the escapes, in place of the format. dotenv needs quadratic time for a run of empty lines.
      const usual = /\|\s*\w+\s*\}\}|\s{256}/.test(text) ? undefined : attempt(() => read?.(plain))
      const isScript = template.some((part) => typeof part !== 'string' && part.orShell === true)
      for (const value of HARD_VALUES) {
        const file = render(template, value)
        if (file === undefined || usual === undefined) continue
        const [found, wanted] = [attempt(() => read?.(file)), withValue(usual, value)]
        // dotenv may misread the values of a shell script, but it must find no other variables.
        if (isScript) deepStrictEqual(Object.keys(found!), Object.keys(wanted!), 'a value adds a variable')
        else deepStrictEqual(found, wanted, `a value changes in the format ${format}`)
      }
      return true
    },
  }),

  assignments: () => {
    const { events, sets } = JSON.parse(readVector('secrets/codecs.json').toString()) as Record<string, string[]>
    return {
      files: /^secrets\/src\/(wire\/codecs|assignments\/assignment-set)/,
      seeds: [...events!, ...sets!],
      inputs: 5000,
      run: (input) => {
        if (input.includes('"changes"')) codecs.decodeAssignmentSet(input)
        else codecs.decodeCatalogueEvent(input)
        return true
      },
    }
  },
}
