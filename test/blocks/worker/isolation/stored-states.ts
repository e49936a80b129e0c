import { openCa } from 'leastwise/identity/node'
import { openJournal, openRaftStorage } from 'leastwise/raftlog/node'

export const openCounter = async (directory: string) =>
  await openJournal({ directory, initial: 0, evolve: (sum) => sum + 1 })

export const LOGS = [
  ['a journal', openCounter],
  ['a Raft storage', async (directory: string) => await openRaftStorage({ directory })],
] as const
export const STATES = [...LOGS, ['a CA', async (directory: string) => await openCa({ directory })]] as const
