import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { generateUnlockKey } from '@leastwise/raftlog/node'
import { expect, it, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { filesBelow } from '../../support/files-below.ts'
import { tempDir } from '../../support/temp-dir.ts'

const IDS = ['a', 'b', 'c']
const WRITES_PER_ROUND = 8
const PATIENCE = { timeout: 60_000, interval: 20 }

interface Report {
  readonly message?: { readonly to: string }
  readonly values?: readonly string[]
  readonly isRestored?: boolean
}

const EXAMPLE = join(import.meta.dirname, '../../../examples/raft')

/** Copies the example, with imports that resolve in the repository. */
function copyExample(): string {
  const copy = join(import.meta.dirname, `../../dist/raft-example-${process.pid}`)
  mkdirSync(copy, { recursive: true })
  for (const name of readdirSync(EXAMPLE))
    writeFileSync(join(copy, name), readFileSync(join(EXAMPLE, name), 'utf8').replace("'leastwise/", "'@leastwise/"))
  onTestFinished(() => rmSync(copy, { recursive: true }))
  return copy
}

it('the manual shows the adapter of the Raft example', () => {
  const page = readFileSync(join(import.meta.dirname, '../../../docs/blocks/raft.md'), 'utf8')
  const shown = blocks(page).find(({ text }) => text.includes('saveReady'))!.text
  const withoutLayout = (code: string): string => code.replaceAll(/[\s,]/g, '')
  expect(withoutLayout(shown)).toBe(withoutLayout(readFileSync(join(EXAMPLE, 'adapter.mjs'), 'utf8')))
})

it('the Raft example prints what its README says', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [join(copyExample(), 'main.mjs')], { cwd: tempDir() })
  const shown = blocks(readFileSync(join(EXAMPLE, 'README.md'), 'utf8')).find(({ language }) => language === 'text')!
  const withoutIds = (text: string): string => text.trim().replaceAll(/\b[abc]\b/g, 'N')
  expect(withoutIds(stdout)).toBe(withoutIds(shown.text))
})

it("the nodes of the example lose no committed write under etcd's Raft, while they are killed, change keys and grow", async () => {
  const [root, program] = [tempDir(), join(copyExample(), 'node.mjs')]
  /** The keys of each node, the newest first. A node may be killed in the middle of a change. */
  const keys = new Map<string, readonly string[]>()
  const running = new Map<string, ChildProcess>()
  const states = new Map<string, readonly string[]>()
  /** The longest list that a node has applied. Each other list must be a prefix of it. */
  let committed: readonly string[] = []
  const faults: string[] = []
  let restores = 0

  const start = (id: string): void => {
    const child = fork(program, { execArgv: [] })
    if (!keys.has(id)) keys.set(id, [generateUnlockKey()])
    child.send({ id, directory: join(root, id), unlockKey: keys.get(id) })
    running.set(id, child)
    child.on('exit', (code) => code === null || faults.push(`${id} has ended by itself`))
    child.on('error', () => undefined) // A message to a killed node is lost.
    child.on('message', ({ message, values, isRestored }: Report) => {
      if (message !== undefined) running.get(message.to)?.send({ message })
      if (values === undefined || running.get(id) !== child) return
      if (values.some((value, at) => value !== (committed[at] ?? value))) faults.push(`${id} has another history`)
      if (values.length > committed.length) committed = values
      if (isRestored === true) restores += 1
      states.set(id, values)
    })
  }
  const kill = async (id: string): Promise<void> => {
    const child = running.get(id)!
    running.delete(id)
    states.delete(id)
    if (child.kill('SIGKILL')) await once(child, 'exit')
  }
  onTestFinished(async () => {
    await Promise.all([...running.keys()].map(kill))
  })

  let proposals = 0
  const propose = (value: string): void => void [...running.values()][proposals++ % running.size]!.send({ value })
  /** Proposes a value again and again, until a node has applied it. */
  const write = async (value: string): Promise<void> => {
    let [nextTry, pauseMs] = [0, 50]
    const isDone = (): boolean => {
      // Each repetition is one more entry in the log, so a fixed pace would flood slow nodes.
      if (!committed.includes(value) && performance.now() >= nextTry) {
        propose(value)
        pauseMs = Math.min(2 * pauseMs, 1000)
        nextTry = performance.now() + pauseMs
      }
      return committed.includes(value) || faults.length > 0
    }
    await expect.poll(isDone, PATIENCE).toBe(true)
  }

  for (const id of IDS) start(id)
  const rounds = [['a'], ['b'], ['c'], IDS, ['b'], ['a'], ['c'], ['b']]
  for (const [round, victims] of rounds.entries()) {
    await write(`before kill ${round}`)
    for (let count = 0; count < WRITES_PER_ROUND; count += 1) propose(`during kill ${round}`)
    // Only a node that has reported its state has finished the change of its last start.
    for (const id of victims.filter((one) => states.has(one))) {
      const unlockKey = generateUnlockKey()
      keys.set(id, [unlockKey, keys.get(id)![0]!])
      running.get(id)!.send({ unlockKey })
    }
    await pause(round * 10)
    await Promise.all(victims.map(kill))
    // The other nodes continue and compact their logs, so the killed node needs a snapshot.
    if (running.size > 0)
      for (let count = 0; count < WRITES_PER_ROUND; count += 1) await write(`correct horse ${round}.${count}`)
    for (const id of victims) start(id)
  }
  start('d')
  await expect
    .poll(() => {
      for (const child of running.values()) child.send({ member: 'd' })
      return (states.get('d')?.length ?? 0) > 0 || faults.length > 0
    }, PATIENCE)
    .toBe(true)
  // Three of four members are a majority only with the new member.
  await kill('a')
  await write('with the new member')
  start('a')
  await write('last')
  await expect
    .poll(() => [...running.keys()].map((id) => states.get(id)?.length), PATIENCE)
    .toSatisfy((lengths: unknown[]) => lengths.every((length) => length === committed.length))
  expect(faults).toEqual([])
  expect(committed.length).toBeGreaterThan(7 * WRITES_PER_ROUND)
  expect(restores).toBeGreaterThan(0)

  await Promise.all([...running.keys()].map(kill))
  const files = filesBelow(root)
  expect(files.length).toBeGreaterThan(IDS.length)
  for (const { name, bytes } of files) expect(bytes.includes('correct horse'), name).toBe(false)
})
