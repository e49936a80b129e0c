// Loads the built `examples/pure-cluster`.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Cluster } from 'leastwise/identity'
import type { SecretCatalogueState } from 'leastwise/secrets'
import type { TokenRegistry } from 'leastwise/tokens'

export interface State {
  readonly rootKey: string
  cluster: Cluster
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
  readonly createCluster: () => Promise<object>
  readonly startServer: (options: object) => Promise<{ readonly port: number }>
  readonly post: (url: string, tls: object, body?: object) => Promise<string>
}

export async function loadExample(folder: string): Promise<Example> {
  const pg = createRequire(join(folder, 'postgres.js'))('pg') as { readonly Pool: new (options: object) => Pool }
  const example = {
    schema: readFileSync(join(folder, 'schema.sql'), 'utf8'),
    connect: (connectionString: string): Pool => new pg.Pool({ connectionString }),
  }
  for (const name of ['authority', 'io', 'postgres', 'server', 'state'])
    Object.assign(example, await import(join(folder, `${name}.js`)))
  return example as Example
}
