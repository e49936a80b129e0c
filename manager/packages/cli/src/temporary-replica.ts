import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { resolveManagerOptions, startManager } from '@leastwise/manager'
import type { ParsedArguments } from './flags/command.ts'
import { readPostgresFlags } from './flags/stores/postgres-flags.ts'

/** A manager replica that runs only for the duration of one command. */
export interface TemporaryReplica extends AsyncDisposable {
  /** A temporary directory that holds only the operator's socket. */
  readonly directory: string
}

/** Starts a replica that does not listen for nodes and never becomes the leader. */
export async function startTemporaryReplica(given: ParsedArguments): Promise<TemporaryReplica> {
  if (given.options['data'] !== undefined)
    throw new ClusterError('USAGE', 'a manager is named by --data or by --postgres, not by both')
  const settings = resolveManagerOptions(readPostgresFlags(given))
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-'))
  const remove = (): void => {
    rmSync(directory, { recursive: true, force: true })
  }
  const replicas = settings.replicas && { ...settings.replicas, isVisitor: true }
  const manager = await startManager({ ...settings, directory, replicas }).catch((error: unknown) => {
    remove()
    throw error
  })
  return {
    directory,
    [Symbol.asyncDispose]: async () => {
      await manager.close().finally(remove)
    },
  }
}
