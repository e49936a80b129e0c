import type { DerivedKeyWrapper } from '@leastwise/raftlog'
import type { JoinOptions } from '@leastwise/swarm/node'
import type { NewTokenAnswer } from '../../contract/answers.ts'
import type { Engine, LogMember } from '../ports/engine.ts'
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
