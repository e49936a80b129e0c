import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { admit, createTrust } from 'leastwise/trust'
import { createPublisher, openPublisher, systemTrust } from 'leastwise/trust/node'
import { canonicalJson } from '../../../blocks/trust/src/json/canonical-json.ts'
import { jsonOf } from '../../../blocks/trust/src/json/json-of.ts'
import { signingKeys } from '../../../blocks/trust/src/node/publications/signing-keys.ts'
import { copyData } from '../../support/copy-data.ts'
import { tempDir } from '../../support/temp-dir.ts'

/** The members of metadata that these tests read. */
interface Body {
  readonly version: number
  readonly meta: Record<string, { readonly version: number }>
  readonly roles: Record<string, { readonly keyids: readonly string[] }>
  readonly delegations: { readonly roles: readonly { readonly name: string; readonly keyids: readonly string[] }[] }
}

interface ForgedList {
  readonly body: object
  /** The version in the snapshot. By default it is the next one. */
  readonly named?: number
  /** The version in the file. By default it is `named`. */
  readonly claimed?: number
  /** The delegated role whose key signs. By default the file has no signature. */
  readonly signer?: string
}

export const echo = (word: string) => ({ command: ['/bin/echo', word] })

/** Opens a new operator's directory, or a copy of `source`. */
export async function openDirectory(source?: { readonly directory: string }, now = Date.now) {
  const [directory, warnings] = [join(tempDir(), 'trust'), [] as string[]]
  if (source !== undefined) copyData(source.directory, directory)
  const options = { directory, now, wrapper: clearWrapper, onWarning: (text: string) => void warnings.push(text) }
  const publisher = await (source === undefined ? createPublisher : openPublisher)(options)
  const path = (name = ''): string => join(directory, 'public', name)
  const read = (name: string): Body =>
    (JSON.parse(readFileSync(path(`${name}.json`), 'utf8')) as { signed: Body }).signed
  const bodyOf = (role: string): Body =>
    read(`${(role === 'snapshot' ? read('timestamp') : bodyOf('snapshot')).meta[`${role}.json`]!.version}.${role}`)
  const keyIdOf = (role: string): string =>
    (read('root').roles[role] ?? bodyOf('targets').delegations.roles.find(({ name }) => name === role))!.keyids[0]!
  const write = async (name: string, signed: object, signer?: string) => {
    const keys = signingKeys(join(directory, 'keys'), clearWrapper, [])
    const signatures = []
    for (const keyid of signer === undefined ? [] : [keyIdOf(signer)]) {
      const signature = await (await keys.find(keyid))!.sign(canonicalJson(jsonOf(signed)))
      signatures.push({ keyid, sig: Buffer.from(signature).toString('hex') })
    }
    const bytes = Buffer.from(JSON.stringify({ signatures, signed }))
    writeFileSync(path(`${name}.json`), bytes)
    return { length: bytes.length, hashes: { sha256: createHash('sha256').update(bytes).digest('hex') } }
  }
  return {
    ...publisher,
    directory,
    warnings,
    bodyOf,
    files: () => new Map(readdirSync(path()).map((name) => [name, readFileSync(path(name))])),
    /** Call it before this publisher has used the key, because it keeps used keys in memory. */
    dropKey: (role: string) => rmSync(join(directory, 'keys', `${keyIdOf(role)}.key`)),
    rotateAll: async (...roles: readonly string[]) => {
      for (const role of roles) await publisher.rotate(role)
    },
    /** Publishes these lists with the timer's key. */
    forge: async (lists: Record<string, ForgedList>, version = read('timestamp').version + 1) => {
      const snapshot = { ...bodyOf('snapshot'), version }
      for (const [role, list] of Object.entries(lists)) {
        const { body, named = (snapshot.meta[`${role}.json`]?.version ?? 0) + 1, claimed = named, signer } = list
        const facts = await write(`${named}.${role}`, { ...body, version: claimed }, signer)
        snapshot.meta[`${role}.json`] = { ...facts, version: named }
      }
      const meta = { 'snapshot.json': { ...(await write(`${version}.snapshot`, snapshot, 'snapshot')), version } }
      await write('timestamp', { ...read('timestamp'), version, meta }, 'timestamp')
    },
  }
}

export type Directory = Awaited<ReturnType<typeof openDirectory>>

/** Opens a worker. The result gives it a directory's publication, and returns the words whose `echo` it then admits. */
export async function openWorker(first: Directory) {
  let files = first.files()
  const source = { fetch: async (name: string) => files.get(name) ?? null }
  const trust = await createTrust(files.get('1.root.json')!, systemTrust({ file: join(tempDir(), 'seen'), source }))
  return async (from: Directory, ...words: readonly string[]): Promise<readonly string[]> => {
    files = from.files()
    const repository = await trust.refresh()
    return words.filter(
      (word) => admit(repository, { image: null, wants: {}, ...echo(word) }, { zone: null }, Date.now()).allowed,
    )
  }
}
