import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, type Manager, type ManagerOptions, type Node, openManager, openNode } from 'leastwise'
import type { PostgresLogOptions } from 'leastwise/postgres'
import { onTestFinished } from 'vitest'
import { until } from '../../../test/support/until.ts'

type NoStates = Record<string, never>

export interface ReplicaStorage {
  /** Returns the options of `openManager` and `restoreManager` for this storage. */
  readonly options: (more?: Pick<PostgresLogOptions, 'acceptRollback' | 'anchor'>) => object
}

/** Opens replicas and nodes, which are closed when the test ends. */
export function replicasIn<Database extends ReplicaStorage>(database: Database) {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const unlockKey = createUnlockKey()
  const opened: Pick<Node, 'close'>[] = []
  onTestFinished(async () => {
    for (const one of opened.reverse()) await one.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const open = async (more: ManagerOptions<NoStates> = {}): Promise<Manager<NoStates>> => {
    const manager = await openManager<NoStates>({ ...database.options(), unlockKey, listen: '127.0.0.1:0', ...more })
    opened.push(manager)
    return manager
  }
  const joinWorker = async (manager: Manager, limit: { readonly zone?: string } = {}): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker', ...limit })
    const node = await openNode({ directory: join(directory, `n${opened.length}`), managers: [manager.address], token })
    opened.push(node)
    await untilReady(manager, node)
    return node
  }
  return { database, directory, unlockKey, open, joinWorker }
}

export async function untilReady({ nodes }: Manager, node: Node): Promise<void> {
  await until('a ready node', () => nodes.list().some(({ id, state }) => id === node.id && state === 'ready'))
}

export const secretNames = ({ secrets }: Manager): readonly string[] => secrets.list().map(({ name }) => name)
