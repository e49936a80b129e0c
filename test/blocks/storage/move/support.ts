import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openCa, type Store } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { type MoveBlocksOptions, moveBlocks } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'
import { tempDir } from '../../../support/temp-dir.ts'
import { newCsr } from '../../machine/support.ts'
import { newKey } from '../state/support.ts'

export type Storage = MoveBlocksOptions['from']
export type Server = Awaited<ReturnType<typeof openServer>>

export const unlockKey = newKey('A')
export const NAMES = ['ca', 'secrets', 'tokens'] as const
export const NEW = { directory: () => ({ directory: tempDir() }), store: () => ({ store: memoryStore() }) }
export const KINDS = ['directory', 'store'] as const
export const PAIRS = KINDS.flatMap((from) => KINDS.map((to) => [from, to] as const))

export const move = async (from: Storage, to: Storage, more: Partial<MoveBlocksOptions> = {}): Promise<void> =>
  await moveBlocks({ from, to, unlockKey, ...more })

export const reopen = async (from: Storage): Promise<void> => await moveBlocks({ from, targetIsLost: true, unlockKey })

/** Opens the three blocks, as a server does. */
export async function openServer(storage: Storage, key = unlockKey) {
  const shared = { ...storage, unlockKey: key }
  const opened: { readonly close: () => Promise<void> }[] = []
  const close = async (): Promise<void> => {
    for (const block of opened) await block.close()
  }
  try {
    const ca = await openCa(shared)
    opened.unshift(ca)
    const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
    opened.unshift(tokens)
    const secrets = await openSecrets({ ...shared, ca })
    opened.unshift(secrets)
    return { ca, tokens, secrets, close, [Symbol.asyncDispose]: close }
  } catch (error) {
    await close()
    throw error
  }
}

/** All that a server shows of its state, with the values of the secrets. */
export async function contentOf({ ca, tokens, secrets }: Server): Promise<string> {
  const [nodes, evicted, list] = [await ca.nodes(), await ca.evictedNodes(), await secrets.list()]
  const sets = await Promise.all(
    nodes.map(async (node) => await secrets.assignments({ ...node, clusterId: ca.clusterId })),
  )
  const values = sets.map((answer) => (JSON.parse(answer) as { readonly set?: string }).set)
  return JSON.stringify([ca.trustBundle, ca.nextRoot, nodes, evicted, tokens.list(), list, values])
}

export async function contentAt(storage: Storage, key = unlockKey): Promise<string> {
  await using server = await openServer(storage, key)
  return await contentOf(server)
}

/** Changes each block: it spends two tokens, evicts a node, and grants a new secret. Returns the content. */
export async function work(server: Server, name = 'card', value = 'heron-4242'): Promise<string> {
  const { ca, tokens, secrets } = server
  const admit = async (): Promise<string> => {
    const grant = await tokens.redeem((await tokens.create({ role: 'worker' })).token)
    await ca.sign(await newCsr(), grant)
    return grant.nodeId
  }
  await ca.evict(await admit())
  await secrets.put(name, value)
  await secrets.grant({ taskId: name, nodeId: await admit(), files: { key: name } })
  return await contentOf(server)
}

export async function populate(storage: Storage, name?: string, value?: string): Promise<string> {
  await using server = await openServer(storage)
  return await work(server, name, value)
}

/** The stored bytes of each file or block, as text. */
export async function bytesAt(storage: Storage): Promise<readonly string[]> {
  if ('store' in storage) {
    const records = await Promise.all(NAMES.map(async (name) => await storage.store.read(name, 0)))
    return records.flat().map(({ record }) => Buffer.from(record).toString('latin1'))
  }
  const files = existsSync(storage.directory) ? readdirSync(storage.directory) : []
  return files
    .filter((name) => name.endsWith('.state'))
    .map((name) => readFileSync(join(storage.directory, name), 'latin1'))
}

/** The same store, which awaits `hook` before each append. */
export const beforeAppend = (
  { store }: { readonly store: Store },
  hook: (name: string, index: number, text: string) => unknown,
): Storage => ({
  store: {
    ...store,
    append: async (name, index, record) => {
      await hook(name, index, Buffer.from(record).toString('latin1'))
      return await store.append(name, index, record)
    },
  },
})

/** The same store, which has no room for this record. */
export const fullAt = (storage: { readonly store: Store }, block: string, at: number): Storage =>
  beforeAppend(storage, (name, index) => {
    if (name === block && index === at) throw new Error('the disk is full')
  })
