import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { admit, createTrust, type Repository, type Task } from 'leastwise/trust'
import { createPublisher, directorySource, systemTrust, type WorkToSign } from 'leastwise/trust/node'
import { type Contestant, race, type Standing, summarize } from '../harness.ts'
import { type Area, ratioRow, type ValueRow } from '../row.ts'

/** `tuf-js` needs a hundred times as long for ten times as many. */
const COMPARED = 1000
const SIGNED = 10_000
/** Enough to ask for each of them. */
const ANSWERS = 10_000

/** What of `tuf-js` verifies, without its network and its disk. */
interface TrustedMetadata {
  readonly updateTimestamp: (file: Buffer) => unknown
  readonly updateSnapshot: (file: Buffer) => unknown
  readonly updateDelegatedTargets: (file: Buffer, role: string, delegator: string) => unknown
}
interface TufJsStore {
  readonly TrustedMetadataStore: new (root: Buffer) => TrustedMetadata
}

const commandOf = (number: number): readonly string[] => ['/usr/bin/job', '--number', String(number)]

/** Publishes the work, and keeps its files in memory. */
async function publishedFiles(count: number): Promise<ReadonlyMap<string, Buffer>> {
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-bench-'))
  try {
    const publisher = await createPublisher({ directory, wrapper: clearWrapper })
    const work = Array.from({ length: count }, (_, number): [string, WorkToSign] => [
      `job-${number}`,
      { command: commandOf(number), may: { secrets: ['db-*'] } },
    ])
    await publisher.sign(Object.fromEntries(work))
    const names = ['1.root.json', 'timestamp.json', '2.snapshot.json', '2.targets.json']
    return new Map(names.map((name) => [name, readFileSync(join(directory, 'public', name))]))
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

async function verified(files: ReadonlyMap<string, Buffer>): Promise<Repository> {
  const parts = systemTrust({ file: '', source: directorySource('') })
  const source = { fetch: async (name: string) => await Promise.resolve(files.get(name) ?? null) }
  const memory = {
    load: async () => await Promise.resolve(null),
    save: async () => {
      await Promise.resolve()
    },
  }
  return await (await createTrust(files.get('1.root.json')!, { ...parts, source, memory })).refresh()
}

function tufJs(files: ReadonlyMap<string, Buffer>): Contestant {
  const require = createRequire(import.meta.url)
  const { TrustedMetadataStore } = require('tuf-js/dist/store.js') as TufJsStore
  return {
    name: '`tuf-js`, without its disk',
    units: 1,
    run: () => {
      const store = new TrustedMetadataStore(files.get('1.root.json')!)
      store.updateTimestamp(files.get('timestamp.json')!)
      store.updateSnapshot(files.get('2.snapshot.json')!)
      store.updateDelegatedTargets(files.get('2.targets.json')!, 'targets', 'root')
    },
  }
}

/** A node's first look at a repository, and what it asks before each task. */
export const trust: Area = async function* (effort) {
  const files = await publishedFiles(COMPARED)
  const ours: Contestant = {
    name: 'leastwise',
    units: 1,
    run: async () => {
      await verified(files)
    },
  }
  const [mine, theirs] = (await race([ours, tufJs(files)], effort)) as [Standing, Standing]
  yield ratioRow({ job: 'verify a repository of 1,000 targets', unit: 'repositories/s', atLeast: 3 }, mine, theirs)

  const repository = await verified(await publishedFiles(SIGNED))
  let next = 0
  /** Processor time for one answer. A busy machine does not count into it, unlike into the time that passes. */
  const round = (): number => {
    const [before, now] = [process.cpuUsage(), Date.now()]
    for (let count = 0; count < ANSWERS; count += 1) {
      next = (next + 1) % SIGNED
      const task: Task = { image: null, command: commandOf(next), wants: { secrets: ['db-password'] } }
      if (!admit(repository, task, { zone: null }, now).allowed) throw new Error('signed work was refused')
    }
    const { user, system } = process.cpuUsage(before)
    return (user + system) / ANSWERS
  }
  round()
  const { median, spread } = summarize(Array.from({ length: effort.rounds }, round))
  const row: ValueRow = {
    ...{ job: 'admit a task, 10,000 signed', versus: 'processor time', value: median, unit: 'µs', atMost: 50 },
    ...{ median, spread },
  }
  yield row
}
