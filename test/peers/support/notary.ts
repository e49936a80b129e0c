import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type MetadataSource } from 'leastwise/trust'
import { httpSource } from 'leastwise/trust/node'
import { afterAll, beforeAll } from 'vitest'
import {
  type LoopbackServer,
  notaryClient,
  type PushedImage,
  pushImage,
  startNotaryServer,
  startRegistry,
} from './image-servers.ts'
import { stateDirectory } from './state-directory.ts'

/** Runs a Notary server and a registry for the tests of the current suite. `owner` runs the client of the owner. */
export function useNotary() {
  const directory = stateDirectory()
  let server: LoopbackServer
  let registry: LoopbackServer
  let client: ReturnType<typeof notaryClient>
  let collections = 0

  /** A client of Notary with keys of its own. */
  const clientOf = (user: string) => notaryClient(server, join(directory.path, user))

  beforeAll(async () => {
    server = await startNotaryServer(directory.path)
    registry = await startRegistry(directory.path)
    client = clientOf('owner')
  })
  afterAll(async () => {
    await server[Symbol.asyncDispose]()
    await registry[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  const url = (): string => `http://127.0.0.1:${server.port}`
  const owner: typeof client = (...words) => client(...words)
  const newCollection = (): string => {
    collections += 1
    const name = `127.0.0.1:${registry.port}/app${collections}`
    owner('init', '-p', name)
    return name
  }
  const sourceOf = (name: string): MetadataSource => httpSource(`${url()}/v2/${name}/_trust/tuf/`)
  const push = async (name: string, tag: string, text: string): Promise<PushedImage> =>
    await pushImage(registry, name.slice(name.indexOf('/') + 1), tag, text)
  const sign = (name: string, tag: string, { sha256, length }: PushedImage, ...more: readonly string[]): void => {
    owner('addhash', '-p', name, tag, String(length), '--sha256', sha256, ...more)
  }
  /** Adds a key of somebody else, and leaves tags to it. Snapshots are the server's work then. */
  const delegate = (name: string, role: string, publicKey: string): void => {
    owner('key', 'rotate', name, 'snapshot', '-r')
    const file = join(directory.path, 'signer.pem')
    writeFileSync(file, publicKey)
    owner('delegation', 'add', '-p', name, role, file, '--all-paths')
  }

  /** The public root key of a collection, as PEM. */
  const rootKeyOf = async (name: string): Promise<string> => {
    const { signed } = JSON.parse(Buffer.from((await sourceOf(name).fetch('root.json', 100_000))!).toString()) as {
      signed: { keys: Record<string, { keyval: { public: string } }>; roles: { root: { keyids: string[] } } }
    }
    return atob(signed.keys[signed.roles.root.keyids[0]!]!.keyval.public)
  }
  return { newCollection, sourceOf, push, sign, delegate, rootKeyOf, owner, clientOf, url }
}
