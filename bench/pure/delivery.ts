import { ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, unlinkSync, writeFileSync } from 'node:fs'
import { chmod, mkdir, rename, rmdir, unlink, writeFile } from 'node:fs/promises'
import {
  assignmentsOf,
  completeSet,
  createHold,
  deliver,
  type GrantedTask,
  planDelivery,
  secretCatalogue,
  withdraw,
} from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import type { Area } from '../row.ts'
import { compare, FLOOR, type Side } from './compare.ts'

const [VALUE, ZEROS] = [randomBytes(1024), Buffer.alloc(1024)]
const CREATE = { mode: 0o600, flag: 'wx' }

function byLeastwise(directory: string): Side['call'] {
  const commands = [
    { type: 'create', id: 'db', name: 'db', value: VALUE, now: Date.now() },
    { type: 'grant', taskId: 'web', nodeId: 'node', references: [{ secretId: 'db', target: 'key' }] },
  ] as const
  let state = secretCatalogue.initial
  for (const command of commands) state = secretCatalogue.decide(state, command).reduce(secretCatalogue.evolve, state)
  const [mount, hold] = [chooseTmpfs({ name: 'bench', directory }), createHold<GrantedTask>()]
  const { id, references } = hold.apply(completeSet(assignmentsOf(state, 'node'))).updated[0]!
  return async () => {
    await deliver(mount, planDelivery(id, references, null), hold.reader(id))
    ok(await withdraw(mount, id))
  }
}

/** No library does this job. The other sides create a directory with a file, overwrite the file, and remove both. */
export const delivery: Area = async function* (effort) {
  const job = 'deliver and withdraw 1 KiB'
  if (process.platform !== 'linux') {
    yield { job, versus: 'fs.promises', absent: 'the delivery needs the tmpfs of Linux' }
    return
  }
  const parent = mkdtempSync('/dev/shm/leastwise-bench-')
  const [task, file] = [`${parent}/task`, `${parent}/task/key`]
  const hiddenTask = `${parent}/.task`
  const hiddenFile = `${hiddenTask}/key`
  const byPromises = async (): Promise<void> => {
    await mkdir(task, 0o700)
    await writeFile(file, VALUE, CREATE)
    await writeFile(file, ZEROS, { flag: 'r+' })
    await unlink(file)
    await rmdir(task)
  }
  /** As we do, this side lets the directory appear and disappear at once, and makes it read-only meanwhile. */
  const byRenames = async (): Promise<void> => {
    await mkdir(hiddenTask, 0o700)
    await writeFile(hiddenFile, VALUE, CREATE)
    await chmod(hiddenFile, 0o400)
    await chmod(hiddenTask, 0o500)
    await rename(hiddenTask, task)
    await rename(task, hiddenTask)
    await chmod(hiddenTask, 0o700)
    await chmod(hiddenFile, 0o600)
    await writeFile(hiddenFile, ZEROS, { flag: 'r+' })
    await unlink(hiddenFile)
    await rmdir(hiddenTask)
  }
  const floor = (): void => {
    mkdirSync(task, 0o700)
    writeFileSync(file, VALUE, CREATE)
    writeFileSync(file, ZEROS, { flag: 'r+' })
    unlinkSync(file)
    rmdirSync(task)
  }
  const others = [
    { name: 'fs.promises', call: byPromises },
    { name: 'fs.promises with renames and modes', call: byRenames },
    { name: FLOOR, call: floor, atMost: 5 },
  ]
  try {
    yield* compare(job, byLeastwise(`${parent}/mount`), others, effort)
  } finally {
    rmSync(parent, { recursive: true, force: true })
  }
}
