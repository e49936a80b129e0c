import type { DerivedKeyWrapper } from '@leastwise/raftlog'
import type { JoinOptions } from '@leastwise/swarm/node'
import type { NewTokenAnswer } from '../../contract/answers.ts'
import type { ManagerKeys } from '../keys/manager-keys.ts'
import type { Engine } from '../log/engine.ts'
import type { FoundOptions } from './found.ts'

/** A log that several managers have together, outside their data directories, and how one of them gets at it. */
export interface SharedLog {
  /** Founds a cluster whose log lies there. */
  readonly found: (directory: string, options: FoundOptions) => Promise<readonly NewTokenAnswer[]>
  /** Joins a cluster as one more manager. */
  readonly join: (directory: string, options: Pick<JoinOptions, 'addresses' | 'signal' | 'token'>) => Promise<void>
  /** @param manager - With the wrapper of its unlock key, null when there is no lock. */
  readonly open: (manager: LogMember & { readonly wrapper: DerivedKeyWrapper | null }) => Promise<Engine>
}

/** A manager that shares the log. */
export interface LogMember {
  readonly clusterId: string
  readonly nodeId: string
  readonly keys: ManagerKeys
  /** What the key file keeps of this manager's part in the log. */
  readonly bytes: Uint8Array
  readonly now: () => number
  readonly signal: AbortSignal
}
