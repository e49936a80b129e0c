import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll } from 'vitest'
import { BUILD_LIMIT_MS, installPackages } from './user-project.ts'

/** Loads a package of a project. */
export type Load = (name: string) => unknown

export interface StoreProject {
  readonly load: Load
  readonly pathOf: (file: string) => string
  /** Compiles the addon of `sqlite3` against the system's SQLite, because its prebuilt one is not in the registry. */
  readonly buildSqlite3: () => Promise<void>
  /** Compiles the addon below `pg-native`. */
  readonly buildLibpq: () => Promise<void>
}

export const lacksSqliteHeaders = (): string | null =>
  existsSync('/usr/include/sqlite3.h') ? null : 'no sqlite3.h (Debian package libsqlite3-dev)'

export const lacksLibpqHeaders = (): string | null =>
  existsSync('/usr/include/postgresql/libpq-fe.h') ? null : 'no libpq-fe.h (Debian package libpq-dev)'

/** An addon that calls V8 needs the headers of the running Node, whatever npm's settings name. */
function headersOfThisNode(): { readonly npm_config_nodedir?: string } {
  const root = join(process.execPath, '../..')
  return existsSync(join(root, 'include/node/node.h')) ? { npm_config_nodedir: root } : {}
}

/** Installs packages into a temporary project, for the tests of the current file or suite. */
export function useProject(packages: readonly string[]): StoreProject {
  let directory = ''
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    await installPackages(directory, [...packages, '--legacy-peer-deps'])
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  const buildAddon = async (name: string, flags = ''): Promise<void> => {
    await promisify(execFile)('npm', ['exec', '-c', `node-gyp rebuild ${flags}`], {
      cwd: join(directory, 'node_modules', name),
      env: {
        ...process.env,
        ...headersOfThisNode(),
        CXXFLAGS: '-O0',
        NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'],
      },
    })
  }
  return {
    load: (name): unknown => createRequire(join(directory, 'index.js'))(name),
    pathOf: (file) => join(directory, file),
    buildSqlite3: async () => await buildAddon('sqlite3', '--sqlite=/usr'),
    buildLibpq: async () => await buildAddon('libpq'),
  }
}
