// Real processes on one key file. `RACE_ROUNDS=200` makes more races.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { openEnvelope } from 'leastwise/raftlog'
import { fileKeyStore, generateUnlockKey, nodeCipherSuite, openJournal, systemRandom } from 'leastwise/raftlog/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const ROUNDS = Number(process.env['RACE_ROUNDS'] ?? 10)
const ONE = Uint8Array.of(1)
const [NEXT, PREVIOUS] = [generateUnlockKey(), generateUnlockKey()]
const LIMIT = { timeout: 600_000 }

interface Order {
  readonly kind: 'envelope' | 'journal'
  readonly directory: string
  readonly unlockKey: readonly string[]
}
interface Answer {
  readonly record?: readonly number[]
  readonly error?: string
}

function startWriter(...killAfter: readonly number[]): ChildProcess {
  const writer = fork(join(import.meta.dirname, '../support/key-file-writer.mjs'), killAfter.map(String), {
    execArgv: [],
  })
  onTestFinished(() => void writer.kill('SIGKILL'))
  return writer
}

/** Returns null if the writer has died. */
async function ask(writer: ChildProcess, order: Order): Promise<Answer | null> {
  const answered = new AbortController()
  const { signal } = answered
  writer.send(order)
  const answer = once(writer, 'message', { signal }).then(([message]) => message as Answer)
  const death = once(writer, 'exit', { signal }).then(() => null)
  return await Promise.race([answer, death]).finally(() => answered.abort())
}

async function openRows(directory: string, unlockKey: readonly string[]) {
  const fixed = { clusterId: 'shop', logId: 'rows', suite: nodeCipherSuite, random: systemRandom, create: true }
  return await openEnvelope({ ...fixed, keys: fileKeyStore(join(directory, 'keys')), unlockKey })
}

const openSum = async (directory: string, unlockKey: readonly string[]) =>
  await openJournal({ directory, unlockKey, initial: 0, evolve: (sum: number, amount: number) => sum + amount })

it(
  'four processes that start at once lose no record, at the creation and at a change of the unlock key',
  LIMIT,
  async () => {
    const writers = [startWriter(), startWriter(), startWriter(), startWriter()]
    for (let round = 0; round < ROUNDS; round += 1) {
      const directory = tempDir()
      const race = async (unlockKey: readonly string[]) =>
        await Promise.all(writers.map(async (writer) => await ask(writer, { kind: 'envelope', directory, unlockKey })))
      const answers = [...(await race([PREVIOUS])), ...(await race([NEXT, PREVIOUS]))]
      expect(answers.filter((answer) => answer?.record === undefined)).toEqual([])
      const later = await openRows(directory, [NEXT])
      for (const answer of answers) expect(later.decrypt('row', Uint8Array.from(answer!.record!))).toEqual(ONE)
      expect(readdirSync(directory)).toEqual(['keys'])
    }
  },
)

describe('a writer that is killed after each step of a save', { ...requires('POSIX'), ...LIMIT }, () => {
  /** `prepare` fills a new directory, and returns the check for the time after the kill. */
  async function killAtEachStep(
    { kind, unlockKey }: Omit<Order, 'directory'>,
    prepare: (directory: string) => Promise<() => Promise<void>>,
  ): Promise<void> {
    let [kills, leftovers] = [0, 0]
    for (; ; kills += 1) {
      const directory = tempDir()
      const check = await prepare(directory)
      const answer = await ask(startWriter(kills + 1), { kind, directory, unlockKey })
      const temporaries = (): string[] => readdirSync(directory).filter((name) => name.startsWith('keys.'))
      leftovers += temporaries().length
      await check()
      expect(temporaries()).toEqual([])
      if (answer === null) continue
      expect(answer.error).toBeUndefined()
      break
    }
    // A save creates, writes, flushes and closes its file, lists the directory, and renames.
    expect(kills).toBeGreaterThanOrEqual(6)
    expect(leftovers).toBeGreaterThanOrEqual(5)
  }

  it('at the creation of an envelope does not stop the next start', async () => {
    await killAtEachStep({ kind: 'envelope', unlockKey: [NEXT] }, async (directory) => async () => {
      const record = (await openRows(directory, [NEXT])).encrypt('row', ONE)
      expect((await openRows(directory, [NEXT])).decrypt('row', record)).toEqual(ONE)
    })
  })

  it('at a change of the unlock key of an envelope loses no record', async () => {
    await killAtEachStep({ kind: 'envelope', unlockKey: [NEXT, PREVIOUS] }, async (directory) => {
      const record = (await openRows(directory, [PREVIOUS])).encrypt('row', ONE)
      return async () => {
        await openRows(directory, [NEXT, PREVIOUS])
        expect((await openRows(directory, [NEXT])).decrypt('row', record)).toEqual(ONE)
      }
    })
  })

  it('at the creation of a journal does not stop the next start', async () => {
    await killAtEachStep({ kind: 'journal', unlockKey: [NEXT] }, async (directory) => async () => {
      await using journal = await openSum(directory, [NEXT])
      await journal.append(5)
      expect(journal.state).toBe(5)
    })
  })

  it('at a change of the unlock key of a journal loses no event', async () => {
    await killAtEachStep({ kind: 'journal', unlockKey: [NEXT, PREVIOUS] }, async (directory) => {
      await using first = await openSum(directory, [PREVIOUS])
      await first.append(5)
      return async () => {
        await (await openSum(directory, [NEXT, PREVIOUS])).close()
        await using later = await openSum(directory, [NEXT])
        expect(later.state).toBe(5)
      }
    })
  })
})
