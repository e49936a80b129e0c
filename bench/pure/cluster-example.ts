// Compiles `examples/pure-cluster` against the built packages, and loads it.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import type { SecretCatalogueState } from '@leastwise/secrets'
import type { TokenRegistry } from '@leastwise/tokens'

const ROOT = resolve(import.meta.dirname, '../../..')
const SOURCES = join(ROOT, 'examples/pure-cluster')

export interface State {
  readonly root: string
  readonly members: Record<string, object>
  registry: TokenRegistry
  catalogue: SecretCatalogueState
}

export interface SharedState {
  readonly read: () => Promise<State>
  readonly commit: <Result>(change: (state: State) => Result) => Promise<Result>
  readonly relock: () => Promise<void>
}

interface Pool {
  readonly query: (sql: string) => Promise<unknown>
  readonly end: () => Promise<void>
}

export interface Example {
  readonly schema: string
  readonly connect: (connectionString: string) => Pool
  readonly postgresStore: (pool: Pool) => { readonly load: () => Promise<{ readonly record: string }> }
  readonly openState: (store: object, unlockKey: string, createCa: () => Promise<object>) => Promise<SharedState>
  readonly startServer: (options: object) => Promise<{ readonly port: number }>
  readonly post: (url: string, tls: object, body?: object) => Promise<string>
}

/** Returns the folder with the JavaScript. It lies inside the repository, so that its imports resolve. */
export function buildExample(): string {
  const folder = join(ROOT, '.leastwise/bench/pure-cluster')
  mkdirSync(folder, { recursive: true })
  for (const name of readdirSync(SOURCES)) {
    const text = readFileSync(join(SOURCES, name), 'utf8')
    writeFileSync(join(folder, name), text.replaceAll("'leastwise/", "'@leastwise/"))
  }
  execFileSync(process.execPath, [join(ROOT, 'node_modules/typescript-native/bin/tsc'), '-p', folder, '--noCheck'])
  return folder
}

export async function loadExample(folder: string): Promise<Example> {
  const pg = createRequire(join(folder, 'postgres.js'))('pg') as { readonly Pool: new (options: object) => Pool }
  const example = {
    schema: readFileSync(join(folder, 'schema.sql'), 'utf8'),
    connect: (connectionString: string): Pool => new pg.Pool({ connectionString }),
  }
  for (const name of ['io', 'postgres', 'server', 'state'])
    Object.assign(example, await import(join(folder, `${name}.js`)))
  return example as Example
}
