import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  createUnlockKey,
  type Manager,
  type ManagerOptions,
  type Node,
  openManager,
  openNode,
} from '@leastwise/cluster'
import { type PostgresLogOptions, postgresLog } from '@leastwise/cluster/postgres'
import { onTestFinished } from 'vitest'
import { until } from '../../support/until.ts'
import type { TestPostgres } from './postgres.ts'

type NoStates = Record<string, never>

/** An empty database behind PgBouncer. Its replicas and nodes are closed when the test ends. */
export async function replicasOn(postgres: TestPostgres) {
  const database = await postgres.createDatabase()
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const unlockKey = createUnlockKey()
  const opened: Pick<Node, 'close'>[] = []
  onTestFinished(async () => {
    for (const one of opened.reverse()) await one.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const log = (more: PostgresLogOptions = {}) => postgresLog({ connectionString: database.pooledUrl, ...more })
  const open = async (more: ManagerOptions<NoStates> = {}): Promise<Manager<NoStates>> => {
    const manager = await openManager<NoStates>({ log: log(), unlockKey, listen: '127.0.0.1:0', ...more })
    opened.push(manager)
    return manager
  }
  const joinWorker = async (manager: Manager): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(directory, `n${opened.length}`), managers: [manager.address], token })
    opened.push(node)
    await untilReady(manager, node)
    return node
  }
  return { database, directory, unlockKey, log, open, joinWorker }
}

export async function untilReady({ nodes }: Manager, node: Node): Promise<void> {
  await until('a ready node', () => nodes.list().some(({ id, state }) => id === node.id && state === 'ready'))
}

export const secretNames = ({ secrets }: Manager): readonly string[] => secrets.list().map(({ name }) => name)
