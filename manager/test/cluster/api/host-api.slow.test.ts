import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Journal, type JournalOptions, openJournal, openManager, openNode } from 'leastwise'
import { type EtcdClient, memoryEtcd } from 'leastwise/raftlog-etcd'
import { createTestbed } from 'leastwise/testing'
import { onTestFinished } from 'vitest'
import { ownStateContract } from '../../../../test/ports/own-state.ts'
import { createEtcdSharedLog } from '../../../packages/manager/src/stores/etcd/etcd-log.ts'
import { hostApiContract, severalManagersContract } from '../../ports/host-api.ts'

/** The watches of all clients after the first manager's can be delayed. */
function inMemoryEtcd() {
  const etcd = memoryEtcd({ clock: Date })
  let [clients, isSlow] = [0, false]
  const connect = (): EtcdClient => {
    const client = etcd.connect()
    clients += 1
    // The first client founds the cluster, and the second belongs to the first manager.
    if (clients <= 2) return client
    return {
      ...client,
      watch: async function* (...given) {
        for await (const answer of client.watch(...given)) {
          if (isSlow) await pause(50)
          yield answer
        }
      },
    }
  }
  const delayNews = (): void => {
    isSlow = true
  }
  return { openManager, openNode, log: createEtcdSharedLog(connect, null), delayNews }
}

hostApiContract('with its log on disk', () => ({ openManager, openNode }))
hostApiContract('with its log in an etcd in memory', inMemoryEtcd)
hostApiContract('of a testbed', createTestbed)
severalManagersContract('with an etcd in memory', inMemoryEtcd)

ownStateContract('a journal', () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const opened: Journal<unknown, unknown>[] = []
  onTestFinished(async () => {
    for (const journal of opened) await journal.close()
    rmSync(directory, { recursive: true, force: true })
  })
  return async (decider) => {
    const journal = await openJournal({ directory, ...decider } as JournalOptions<unknown, unknown>)
    opened.push(journal)
    return { add: journal.append, state: () => journal.state, close: journal.close }
  }
})
