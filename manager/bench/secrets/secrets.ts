// All files have one mode and one owner. `fs.promises` wipes nothing, so its row leaves wiping out.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { type Standing, summarize } from '@leastwise/bench/harness'
import { cpuMs } from '@leastwise/bench/process-use'
import { type Area, ratioRow, type ValueRow } from '@leastwise/bench/row'
import { openTmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import { Secret, type SecretFile } from 'leastwise/secrets/parts'
import { memory, updates } from './cluster.ts'

const FILES = 1000
const SIZE = 1024
const WARM_UP = 3
const DELIVER = { job: 'deliver 1,000 secrets of 1 KiB together', unit: 'secrets/s' }
const WIPE = { job: 'the same, and wipe the former ones', unit: 'secrets/s' }
const { signal } = new AbortController()

/** Milliseconds that this process was on a core. What others do with the machine does not count into it. */
async function ownMs(act: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage()
  await act()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

/** Writes each file beside the old one, and renames it: nothing changes together, and nothing is wiped. */
function oneByOne(directory: string): () => Promise<void> {
  mkdirSync(directory)
  const value = Buffer.alloc(SIZE, 'x')
  return async () => {
    for (let at = 0; at < FILES; at += 1) {
      await writeFile(join(directory, '.new'), value, { mode: 0o400 })
      await rename(join(directory, '.new'), join(directory, `f${at}`))
    }
  }
}

/**
 * A C program that makes the same calls; null without a compiler.
 *
 * It names files by an open directory. Node needs paths through `/proc` for that, and reaches 0.6x of its speed with
 * the same calls. Ordinary paths reach 0.76x, but would let a task redirect the worker by a link.
 */
function inC(directory: string): { readonly program: ChildProcess; readonly ms: () => Promise<number> } | null {
  mkdirSync(directory)
  const source = resolve(import.meta.dirname, '../../secrets/files.c')
  const binary = join(directory, 'program')
  if (spawnSync('cc', ['-O2', '-o', binary, source]).status !== 0) return null
  const program = spawn(binary, [directory, String(FILES), String(SIZE)], { stdio: ['pipe', 'pipe', 'inherit'] })
  const ms = async (): Promise<number> => {
    const before = cpuMs(program.pid ?? 0) ?? Number.NaN
    program.stdin.write('.')
    await once(program.stdout, 'data')
    // The system counts the last of it when the program waits again.
    await setTimeout(5)
    return (cpuMs(program.pid ?? 0) ?? Number.NaN) - before
  }
  return { program, ms }
}

/** The longest stretch of processor time in which nothing else had its turn, in milliseconds. A busy machine does not count into it. */
async function longestTurn(act: () => Promise<void>): Promise<number> {
  let [longest, isOver] = [0, false]
  let before = process.cpuUsage()
  const look = (): void => {
    const { user, system } = process.cpuUsage(before)
    longest = Math.max(longest, (user + system) / 1000)
    before = process.cpuUsage()
    if (!isOver) setImmediate(look)
  }
  setImmediate(look)
  await act()
  isOver = true
  return longest
}

/** A worker's part in a change of secrets: all files of a task change together, and the former values are wiped. */
export const secrets: Area = async function* (effort) {
  const parent = mkdtempSync('/dev/shm/leastwise-bench-')
  const mount = openTmpfsMount(join(parent, 'mount'))
  const peer = inC(join(parent, 'c'))
  try {
    const files: readonly SecretFile[] = Array.from({ length: FILES }, (_, at) => ({
      ...{ name: `f${at}`, uid: null, gid: null, mode: 0o400 },
      value: Secret.copyOf(Buffer.alloc(SIZE, 'x')),
    }))
    await mount.place('task', { uid: null, gid: null, mode: 0o500 }, files, { signal, exchangeable: true })
    const change = async (): Promise<() => Promise<void>> => await mount.exchange('task', files, { signal })
    const promises = oneByOne(join(parent, 'promises'))
    const rates: Record<'delivered' | 'wiped' | 'promises' | 'c', number[]> = {
      ...{ delivered: [], wiped: [], promises: [], c: [] },
    }
    const rate = (ms: number): number => (FILES * 1000) / ms
    for (let round = -WARM_UP; round < effort.rounds; round += 1) {
      let wipeFormer = async (): Promise<void> => undefined
      const delivering = await ownMs(async () => {
        wipeFormer = await change()
      })
      const wiping = await ownMs(wipeFormer)
      const [others, c] = [await ownMs(promises), (await peer?.ms()) ?? Number.NaN]
      if (round < 0) continue
      rates.delivered.push(rate(delivering))
      rates.wiped.push(rate(delivering + wiping))
      rates.promises.push(rate(others))
      rates.c.push(rate(c))
    }
    const standing = (name: string, of: keyof typeof rates): Standing => ({ name, rates: rates[of] })
    const versus = standing('`fs.promises`, write and rename each', 'promises')
    yield ratioRow(DELIVER, standing('leastwise', 'delivered'), versus)
    if (peer === null) yield { job: WIPE.job, versus: 'a C program', absent: 'no C compiler; install gcc' }
    else yield ratioRow(WIPE, standing('leastwise', 'wiped'), standing('a C program', 'c'))

    const turns: number[] = []
    const changeAndWipe = async (): Promise<void> => {
      const wipeFormer = await change()
      await wipeFormer()
    }
    for (let round = 0; round < effort.rounds; round += 1) turns.push(await longestTurn(changeAndWipe))
    const { median, spread } = summarize(turns)
    const row: ValueRow = {
      ...{ job: 'the same, longest turn of the event loop', versus: 'processor time', value: median },
      ...{ unit: 'ms', atMost: 12, median, spread },
    }
    yield row
    yield* updates(effort)
    yield* memory(effort)
  } finally {
    peer?.program.kill()
    await mount.remove()
    rmSync(parent, { recursive: true, force: true })
  }
}
