import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { createUnlockKey, openManager, type Store } from 'leastwise'
import { mysqlStore, sqliteStore } from 'leastwise/stores'
import { createPool } from 'mysql2/promise'
import { expect, it, onTestFinished } from 'vitest'
import { startMariadb } from '../../../../test/peers/support/mariadb.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { secretNames } from '../../support/replicas.ts'

const WRITER = join(import.meta.dirname, '../support/writing-on-store.mjs')
const TITLE = 'lose no acknowledged change under kills, lost answers and late or repeated appends'
const timeout = 300_000

/** Kills a writing process soon after `count` acknowledged changes. Returns all its lines. */
async function killDuringWrites(env: NodeJS.ProcessEnv, count: number): Promise<readonly string[]> {
  const child = spawn(process.execPath, ['--no-warnings', WRITER], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  const lines: string[] = []
  for await (const line of createInterface(child.stdout))
    if (lines.push(line) === count) setTimeout(() => child.kill('SIGKILL'), count % 13)
  expect(await ended).toEqual([null, 'SIGKILL'])
  return lines
}

async function expectNoLoss(place: string, store: Store): Promise<void> {
  const unlockKey = createUnlockKey()
  const env = { STORE_PLACE: place, UNLOCK_KEY: unlockKey }
  const lines: string[] = []
  const restart = async (counts: readonly number[]): Promise<void> => {
    for (const count of counts) lines.push(...(await killDuringWrites(env, count)))
  }
  await Promise.all([restart([3, 27, 13]), restart([20, 6, 41])])
  const acknowledged = (kind: string): string[] =>
    lines.filter((line) => line.startsWith(`${kind} `)).map((line) => line.slice(kind.length + 1))

  await using manager = await openManager({ store, unlockKey, listen: '127.0.0.1:0' })
  const names = secretNames(manager)
  expect(names).toEqual(expect.arrayContaining(acknowledged('created')))
  expect(acknowledged('removed').length).toBeGreaterThan(0)
  expect(acknowledged('removed').filter((name) => names.includes(name))).toEqual([])
}

describePeer('two processes on SQLite', null, () => {
  it(TITLE, { timeout }, async () => {
    const path = join(tempDir(), 'state.db')
    await expectNoLoss(path, sqliteStore(path))
  })
})

describePeer('two processes on MariaDB', needs('mariadbd'), () => {
  it(TITLE, { timeout }, async () => {
    const mariadb = await startMariadb()
    onTestFinished(mariadb.close)
    const url = await mariadb.createDatabase()
    const pool = createPool(url)
    onTestFinished(async () => await pool.end())
    await expectNoLoss(url, mysqlStore(pool))
  })
})
