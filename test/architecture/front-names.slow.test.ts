import { join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { ROOT, readText } from './repository.ts'

const ENTRIES = ['identity', 'raftlog', 'secrets', 'tokens'].flatMap((name) => [
  `@leastwise/${name}`,
  `@leastwise/${name}/node`,
])

/** A program against release 0.5.0. It uses what an alias in place of a re-export would break. */
const CONSUMER = `
  import { allowShortLifetime, type EvictionView, MAX_NODES, type PeerIdentity, planRotation } from '@leastwise/identity'
  import { verifyPeerSync } from '@leastwise/identity'
  import type { KeyFile } from '@leastwise/identity/node'
  import type { EvictionView as PartsView } from '@leastwise/identity/parts'
  import { TokenError } from '@leastwise/tokens'

  declare module '@leastwise/identity' {
    interface PeerIdentity { tenant?: string }
    interface EvictionView { note?: string }
  }
  declare module '@leastwise/identity/node' {
    interface KeyFile { owner?: string }
  }
  export const ofPeer = (peer: PeerIdentity) => [peer.tenant, peer.nodeId]
  export const ofResult = (...args: Parameters<typeof verifyPeerSync>) => verifyPeerSync(...args).tenant
  export const ofView = (view: EvictionView, same: PartsView) => [view.note, same.note]
  export const ofFile = (file: KeyFile) => [file.owner, file.load]
  export const codeOf = (error: unknown) => (error instanceof TokenError ? error.code : null)
  export const plan = (...args: Parameters<typeof planRotation>) => planRotation(...args)
  export const short = { allowShortLifetime } as const
  export let limit = MAX_NODES
  limit = 5
`

const WORKER = `
  import { openIdentity } from '@leastwise/identity/node'
  await openIdentity({ directory: 'worker', url: 'https://a.example', token: '', signal: AbortSignal.timeout(1) })
`

const FILES = new Map([
  [join(ROOT, 'test/worker.ts'), WORKER],
  [join(ROOT, 'test/consumer.ts'), CONSUMER],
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

/** The names that an editor offers between the braces of an import, and does or does not strike through. */
const offeredBy = (entry: string, isStruck = false): string[] =>
  editor
    .getCompletionsAtPosition(fileOf(entry), IN_BRACES, {})!
    .entries.filter(({ kindModifiers = '' }) => kindModifiers.includes('deprecated') === isStruck)
    .map(({ name }) => name)

/** The file in which the link of a struck name ends. */
function linkOf(entry: string, name: string): string | undefined {
  const { tags = [] } = editor.getCompletionEntryDetails(fileOf(entry), IN_BRACES, name, {}, undefined, {}, undefined)!
  const parts = tags.filter((tag) => tag.name === 'deprecated').flatMap(({ text = [] }) => text)
  return (parts.find(({ kind }) => kind === 'linkName') as ts.JSDocLinkDisplayPart | undefined)?.target.fileName
}

const load = async (specifier: string): Promise<object> => (await import(specifier)) as object

describe('the main entry points of the four small packages', () => {
  it('offer at most 130 different values that are not deprecated', async () => {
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

  it.each(ENTRIES)('%s strikes each name through that its list lacks, with a link to its text', (entry) => {
    const list = readText(join(entry.replace(/^@leastwise\/(\w+)/, 'packages/$1/src'), 'index.ts'))
    // An editor does not strike an interface that the program has augmented.
    const isExpected = (name: string): boolean =>
      list.split(/\W/).includes(name) || CONSUMER.includes(`interface ${name} `)
    expect(offeredBy(entry).filter((name) => !isExpected(name))).toEqual([])
    const struck = offeredBy(entry, true)
    expect(struck).not.toEqual([])
    expect(struck.filter((name) => /deprecated\.d\.ts$|^$/.test(linkOf(entry, name) ?? ''))).toEqual([])
  })

  it.each(ENTRIES.filter((entry) => entry.endsWith('/node')))('%s has the tools for tests', (entry) => {
    const tools = ['checkStore', 'createManualClock', 'generateUnlockKey', 'memoryStore']
    expect(offeredBy(entry)).toEqual(expect.arrayContaining(tools))
  })

  it.each(ENTRIES)('%s has the same values as its parts', async (entry) => {
    const [main, parts] = [await load(entry), await load(`${entry}/parts`)]
    expect(new Set(Object.keys(main))).toEqual(new Set(Object.keys(parts)))
    for (const [name, value] of Object.entries(parts)) expect(Reflect.get(main, name), name).toBe(value)
  })

  it.each(['directory', 'url', 'signal'])('let an editor describe the option %s of openIdentity', (name) => {
    const info = editor.getQuickInfoAtPosition(join(ROOT, 'test/worker.ts'), WORKER.indexOf(`${name}:`))
    expect(ts.displayPartsToString(info?.documentation)).not.toBe('')
  })

  it('compile a program that augments their interfaces and uses deprecated names', () => {
    const faults = editor.getSemanticDiagnostics(join(ROOT, 'test/consumer.ts'))
    expect(faults.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([])
  })
})
