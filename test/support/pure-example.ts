// Loads the built `examples/pure-cluster`. The example imports `leastwise`, so the tests declare its types here.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type ClusterNode, createCsr } from 'leastwise/identity'
import { anonymousContextOptions, clientContextOptions, createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
import { decodeAssignmentSet } from 'leastwise/secrets'
import { buildProgram, filesOf } from './build-program.ts'

export interface Row {
  readonly version: string
  readonly data_keys: string
  readonly record: string
}

export interface RowStore {
  readonly version: () => Promise<string>
  readonly load: () => Promise<Row>
  readonly replace: (version: string, row: Row) => Promise<boolean>
}

/** The tests add fields of their own to the state, as an application may. */
type State = Record<string, unknown> & { members: Record<string, { name: string }> }

export interface SharedState {
  readonly read: () => Promise<State>
  readonly commit: <Result>(change: (state: State) => Promise<Result> | Result) => Promise<Result>
  readonly relock: () => Promise<void>
}

export interface ExampleServer {
  readonly port: number
  readonly createToken: () => Promise<string>
  readonly run: (command: object) => Promise<void>
  readonly evict: (nodeId: string, options?: { readonly mayBeUnknown: boolean }) => Promise<void>
  readonly nodes: () => Promise<readonly ClusterNode[]>
  readonly rotateRoot: (terms?: { readonly exposed: boolean }) => Promise<void>
  readonly isRotating: () => Promise<boolean>
  readonly dropOldRoot: () => Promise<void>
  readonly close: () => Promise<void>
}

export interface ExampleWorker {
  readonly nodeId: string
  readonly directory: string
  readonly servicesDirectory: string
  readonly poll: () => Promise<void>
  readonly close: () => Promise<void>
}

type UnlockKey = string | readonly string[]

interface Modules {
  readonly openState: (store: RowStore, unlockKey: UnlockKey, createCa: () => Promise<object>) => Promise<SharedState>
  readonly startServer: (options: object) => Promise<ExampleServer>
  readonly startWorker: (options: { url: string; file: string; token: string }) => Promise<ExampleWorker>
  readonly fileStore: (directory: string) => RowStore
  readonly post: (url: string, tls: object, body?: object) => Promise<string>
}

export interface Machine {
  readonly privateKey: string
  readonly csr: string
}

export interface JoinedNode extends Machine {
  readonly nodeId: string
  readonly token: string
  readonly certificateChain: string
  readonly trustBundle: string
}

export interface PureExample extends Modules {
  readonly folder: string
  readonly rootAt: (port: number) => Promise<string>
  readonly joinAt: (port: number, token: string, machine?: Machine) => Promise<JoinedNode>
  /** Sends a request with the node's certificate. */
  readonly ask: (port: number, node: JoinedNode, path: string, body?: object) => Promise<string>
  /** Returns the sorted values of the secrets that the node gets. */
  readonly poll: (port: number, node: JoinedNode) => Promise<readonly string[]>
  readonly remove: () => void
}

export const EXAMPLE_FILES = filesOf('examples/pure-cluster')

export async function createMachine(): Promise<Machine> {
  const key = createNodeKey()
  return { privateKey: exportPrivateKey(key, 'pem'), csr: (await createCsr(key)).pem }
}

export function memoryRowStore(): RowStore {
  let stored: Row = { version: '', data_keys: '', record: '' }
  return {
    version: async () => stored.version,
    load: async () => stored,
    async replace(version, row) {
      if (stored.version !== version) return false
      stored = row
      return true
    },
  }
}

function valuesIn(answer: string): readonly string[] {
  const secrets = decodeAssignmentSet(answer).changes.flatMap(({ item }) => ('secret' in item ? [item.secret] : []))
  return secrets.map(({ value }) => value.expose((bytes) => Buffer.from(bytes).toString())).sort()
}

export async function buildPureExample(): Promise<PureExample> {
  const folder = buildProgram(EXAMPLE_FILES)
  const modules = {} as Modules
  for (const name of ['state', 'server', 'worker', 'file', 'io'])
    Object.assign(modules, await import(/* @vite-ignore */ pathToFileURL(join(folder, `${name}.js`)).href))
  const { post } = modules

  const rootAt: PureExample['rootAt'] = (port) => post(`https://127.0.0.1:${port}/root`, { rejectUnauthorized: false })
  const ask: PureExample['ask'] = (port, { privateKey, certificateChain, trustBundle, token, csr }, path, body) => {
    const tls = clientContextOptions({ privateKey, certificateChain, trustBundle })
    return post(`https://127.0.0.1:${port}${path}`, tls, { token, csr, ...body })
  }
  async function joinAt(port: number, token: string, given?: Machine): Promise<JoinedNode> {
    const machine = given ?? (await createMachine())
    const trustBundle = await rootAt(port)
    const body = { token, csr: machine.csr }
    const answer = await post(`https://127.0.0.1:${port}/join`, anonymousContextOptions(trustBundle), body)
    const issued = JSON.parse(answer) as Pick<JoinedNode, 'certificateChain' | 'nodeId'>
    return { ...machine, ...issued, token, trustBundle }
  }
  return {
    ...modules,
    folder,
    rootAt,
    joinAt,
    ask,
    poll: async (port, node) => valuesIn(await ask(port, node, '/secrets')),
    remove: () => rmSync(folder, { recursive: true, force: true }),
  }
}
