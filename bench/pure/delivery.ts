import { ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, unlinkSync, writeFileSync } from 'node:fs'
import { mkdir, rmdir, unlink, writeFile } from 'node:fs/promises'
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
  const byPromises = async (): Promise<void> => {
    await mkdir(task, 0o700)
    await writeFile(file, VALUE, CREATE)
    await writeFile(file, ZEROS, { flag: 'r+' })
    await unlink(file)
    await rmdir(task)
  }
  const floor = (): void => {
    mkdirSync(task, 0o700)
    writeFileSync(file, VALUE, CREATE)
    writeFileSync(file, ZEROS, { flag: 'r+' })
    unlinkSync(file)
    rmdirSync(task)
  }
  const others = [
    { name: 'fs.promises', call: byPromises, atMost: 1 },
    { name: FLOOR, call: floor },
  ]
  try {
    yield* compare(job, byLeastwise(`${parent}/mount`), others, effort)
  } finally {
    rmSync(parent, { recursive: true, force: true })
  }
}
