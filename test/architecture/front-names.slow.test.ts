import { join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { ROOT } from './repository.ts'

const ENTRIES = ['identity', 'raftlog', 'secrets', 'tokens'].flatMap((name) => [
  `leastwise/${name}`,
  `leastwise/${name}/node`,
])

const WORKER = `
  import { openIdentity } from 'leastwise/identity/node'
  await openIdentity({ directory: 'worker', url: 'https://a.example', token: '', signal: AbortSignal.timeout(1) })
`

const FILES = new Map([
  [join(ROOT, 'test/worker.ts'), WORKER],
  ...ENTRIES.map((entry, at) => [join(ROOT, `test/editor-${at}.ts`), `import {  } from '${entry}'`] as const),
])

/** Reads the built declarations, as a user's editor does. */
const editor = ts.createLanguageService({
  getCompilationSettings: () => ({
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
    types: ['node'],
    strict: true,
    declaration: true,
  }),
  getScriptFileNames: () => [...FILES.keys()],
  getScriptVersion: () => '1',
  getScriptSnapshot: (path) => ts.ScriptSnapshot.fromString(FILES.get(path) ?? ts.sys.readFile(path) ?? ''),
  getCurrentDirectory: () => ROOT,
  getDefaultLibFileName: ts.getDefaultLibFilePath,
  fileExists: ts.sys.fileExists,
  readFile: ts.sys.readFile,
  realpath: ts.sys.realpath!,
})

const IN_BRACES = 'import { '.length
const fileOf = (entry: string): string => join(ROOT, `test/editor-${ENTRIES.indexOf(entry)}.ts`)

/** The names that an editor offers between the braces of an import. */
const offeredBy = (entry: string): string[] =>
  editor.getCompletionsAtPosition(fileOf(entry), IN_BRACES, {})!.entries.map(({ name }) => name)

const load = async (specifier: string): Promise<object> => (await import(specifier)) as object

describe('the main entry points of the four small packages', () => {
  it('offer at most 130 different values', async () => {
    const values = new Map<unknown, string>()
    for (const entry of ENTRIES) {
      const loaded = await load(entry)
      for (const name of offeredBy(entry)) if (name in loaded) values.set(Reflect.get(loaded, name), name)
    }
    expect([...values.values()]).toEqual(
      expect.arrayContaining([
        ...['openCa', 'openJournal', 'placeSecrets', 'openJoinTokens'],
        ...['renewalDelay', 'parseZone', 'tokenRegistry', 'mintJoinToken', 'redeemJoinToken', 'verifyTrustBundle'],
        ...['openEnvelope', 'planDelivery', 'deliver', 'withdraw', 'memoryMount'],
        ...['parseCertificate', 'parseTrustBundle', 'parseSpiffeId', 'verifyBackup', 'ageWrapper', 'fileAnchor'],
      ]),
    )
    expect(values.size).toBeLessThanOrEqual(130)
  })

  it.each(ENTRIES.filter((entry) => entry.endsWith('/node')))('%s has the tools for tests', (entry) => {
    const tools = ['checkStore', 'createManualClock', 'generateUnlockKey', 'memoryStore']
    expect(offeredBy(entry)).toEqual(expect.arrayContaining(tools))
  })

  it.each(ENTRIES.filter((entry) => entry !== 'leastwise/tokens/node'))(
    '%s/parts has each value of the main entry point',
    async (entry) => {
      const [main, parts] = [await load(entry), await load(`${entry}/parts`)]
      for (const [name, value] of Object.entries(main)) expect(Reflect.get(parts, name), name).toBe(value)
    },
  )

  it.each(['directory', 'url', 'signal'])('let an editor describe the option %s of openIdentity', (name) => {
    const info = editor.getQuickInfoAtPosition(join(ROOT, 'test/worker.ts'), WORKER.indexOf(`${name}:`))
    expect(ts.displayPartsToString(info?.documentation)).not.toBe('')
  })
})
